"""An API server in memory, which `kruntimes dev` and tests use instead of a cluster.

`ApiServer` (server) implements the API's verbs without I/O, so a simulator can drive it in virtual time.
`EmbeddedServer` (http.embedded) serves it over HTTP on loopback, behind an optional `Authorizer`.

Codes, reasons, paths of fields, objects and events were compared with kube-apiserver 1.37 request by request.
These differences are deliberate:

- Messages are its own. There is no server-side apply (415), no dry run (400), and objects have no
  `managedFields`.
- Bodies and responses are JSON or YAML, watches JSON; only what `kubectl create namespace` and `configmap`
  send is read as protocol buffers. A client that accepts nothing else gets a 406, as from a kube-apiserver
  for custom resources. A duplicate key in YAML is an error, not a warning.
- A JSON patch is what RFC 6902 says: a kube-apiserver also replaces, copies and tests fields that are not
  there.
- Only the Pod fields that matter to this system are validated, and unknown fields are found in the spec, in
  the containers and in the status, not deeper. Of a Node only the metadata is validated.
- A changed CustomResourceDefinition is served at once, is validated only as far as serving needs, and cannot
  be deleted. Only the kinds listed here are served, so there are no SubjectAccessReviews.
- Rules of a schema are not evaluated for unchanged fields.
- With `controllers` a deleted namespace is emptied at once, with no grace period for Pods, and disappears
  when its objects have no finalizers left; nothing waits for a garbage collector. Otherwise, as on a bare
  kube-apiserver, a namespace waits until a client finalizes it.
"""
