"""The `kruntimes` command: it reads options, calls the packages below, and shows what they answer."""
