"""A plan outside the scheduler: reads manifests or live objects, and decides every Pending Run."""
