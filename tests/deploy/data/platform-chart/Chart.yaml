# Not the platform's chart: a stand-in for its scheduler's objects, written from the API contract.
# Names, rights, arguments, probes, user, resources and `scheduler.replicas` are the contract's.
# Labels and the value `scheduler.image` are made up.
apiVersion: v2
name: platform-stand-in
version: 0.0.0
