"""Leader election by a Lease, compatible with client-go, so that Go and Python electors can take turns.

A scheduler leads by its own clock alone: until the renew deadline after the last renewal that it sent. No
fence stops a write that the network delays; `docs/design/leader-election.md` says what then happens.
"""

# The defaults of Go electors. They stand here because the command's help must not import the elector.
LEASE_SECONDS = 15.0
RENEW_DEADLINE_SECONDS = 10.0
RETRY_SECONDS = 2.0
