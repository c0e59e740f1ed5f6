scheduler:
  replicas: 1
  image: registry.example.com/go-scheduler:1
