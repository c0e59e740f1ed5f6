"""`kruntimes simulate`, and what other commands that simulate share with it."""
