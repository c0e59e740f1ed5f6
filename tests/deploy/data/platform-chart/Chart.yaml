# Not the platform's chart: a stand-in for its scheduler's objects.
# Names, rights, arguments, probes, user, resources and `scheduler.replicas` are the platform's.
# Labels and the value `scheduler.image` are made up.
apiVersion: v2
name: platform-stand-in
version: 0.0.0
