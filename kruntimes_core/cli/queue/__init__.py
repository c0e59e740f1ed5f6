"""`kruntimes queue` shows which Runs wait, and for what."""
