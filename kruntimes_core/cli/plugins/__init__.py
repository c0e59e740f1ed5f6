"""`kruntimes plugins`: list, describe, check and create plugins."""
