"""Events (events.k8s.io/v1) about lasting or urgent problems. Scheduling never waits for them."""
