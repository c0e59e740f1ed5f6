"""`kruntimes dev` runs a development cluster, and shows what happens in it."""
