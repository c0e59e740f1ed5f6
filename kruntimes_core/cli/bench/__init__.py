"""`kruntimes bench` measures either any scheduler on an API server, or the engine alone."""
