"""CustomResourceDefinitions, and the custom resources that they describe; a changed one is served at once."""

import json
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from kruntimes_core.fake_cluster.apiserver.errors import OMITTED, FieldError, invalid, not_supported, required
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded, Resource, Strategy, next_generation
from kruntimes_core.fake_cluster.apiserver.metadata import Misshapen, clean_metadata
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of, with_metadata, without
from kruntimes_core.fake_cluster.apiserver.schema import SchemaNode, fill, prune, read_schema
from kruntimes_core.fake_cluster.apiserver.table_printers import custom_columns
from kruntimes_core.fake_cluster.apiserver.validation import (
    ABSENT,
    Checker,
    broken_rules,
    can_check_rules,
    repeated,
)
from kruntimes_core.model.fields import ObjectDict

DEFINITIONS_TABLE = "customresourcedefinitions.apiextensions.k8s.io"
_SCOPES = ("Cluster", "Namespaced")


class DefinitionStrategy(Strategy):
    """The strategy for CustomResourceDefinitions, which are established as soon as they are created."""

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Clean the metadata, and fill in the default names and conversion. Keep the schema as it is."""
        spec = obj.get("spec")
        if not isinstance(spec, dict):
            raise Misshapen("spec is required and must be an object")
        names = spec.get("names", {})
        kind = names.get("kind")
        if kind:
            names = {"listKind": f"{kind}List", "singular": str(kind).lower(), **names}
        filled = {"conversion": {"strategy": "None"}, **spec, "names": names}
        metadata = clean_metadata(obj.get("metadata"), [])
        return Decoded({**obj, "metadata": metadata, "spec": filled})

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Mark a new definition as established, and set its generation to 1."""
        status = _established_status(obj, metadata_of(obj)["creationTimestamp"])
        return {**with_metadata(obj, generation=1), "status": status}

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Rebuild the status from the new spec, and raise the generation if the spec has changed."""
        since = old["status"]["conditions"][0]["lastTransitionTime"]
        kept = {**without(obj, "status"), "status": _established_status(obj, since)}
        return next_generation(kept, old, obj["spec"] != old["spec"])

    def prepare_status(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Keep the stored definition: only the server sets its status."""
        return old

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield the errors in the few fields that are needed to serve the custom resource."""
        spec = obj["spec"]
        names = spec["names"]
        expected_name = f"{names.get('plural')}.{spec.get('group')}"
        name = metadata_of(obj).get("name")
        if name != expected_name:
            yield invalid("metadata.name", name, 'must be spec.names.plural+"."+spec.group')
        if not spec.get("group"):
            yield required("spec.group")
        if spec.get("scope") not in _SCOPES:
            yield not_supported("spec.scope", spec.get("scope", ""), _SCOPES)
        storage_versions = [version for version in spec.get("versions") or () if version.get("storage")]
        if len(storage_versions) != 1:
            problem = "must have exactly one version marked as storage version"
            yield invalid("spec.versions", spec.get("versions"), problem)
        for field in ("plural", "singular", "kind", "listKind"):
            if not names.get(field):
                yield required(f"spec.names.{field}")
        if not storage_versions:
            yield invalid("status.storedVersions", None, "must have at least one stored version")


def _established_status(obj: ObjectDict, since: str) -> ObjectDict:
    def condition(kind: str, reason: str, message: str) -> dict[str, Any]:
        return {
            "lastTransitionTime": since,
            "message": message,
            "reason": reason,
            "status": "True",
            "type": kind,
        }

    versions = obj["spec"].get("versions") or ()
    return {
        "conditions": [
            condition("NamesAccepted", "NoConflicts", "no conflicts found"),
            condition("Established", "InitialNamesAccepted", "the initial names have been accepted"),
        ],
        "acceptedNames": obj["spec"]["names"],
        "storedVersions": [version["name"] for version in versions if version.get("storage")],
    }


_RULES_NOT_CHECKED = (
    "validation rules were not checked, because the object is invalid: correct the other errors first"
)
_VERBS = ("delete", "deletecollection", "get", "list", "patch", "create", "update", "watch")


class CustomStrategy(Strategy):
    """The strategy for a custom resource, which follows the schema in its definition.

    If the resource has a status subresource, the status can be written only through that.
    """

    def __init__(self, table: str, kind: str, api_version: str, schema: SchemaNode, has_status: bool) -> None:
        super().__init__(table)
        self._kind = kind
        self._api_version = api_version
        self._schema = schema
        self._has_status = has_status

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Clean the metadata, drop unknown fields, and fill in the schema's defaults."""
        unknown: list[str] = []
        metadata = clean_metadata(obj.get("metadata"), unknown)
        kept = prune(self._schema, obj, old or {}, "", unknown)
        return Decoded({**fill(self._schema, kept, old or {}), "metadata": metadata}, tuple(sorted(unknown)))

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Set the generation to 1, and drop the status if it has a subresource of its own."""
        if self._has_status:
            obj = without(obj, "status")
        return with_metadata(obj, generation=1)

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Keep the stored status. The generation counts changes outside the metadata."""
        if self._has_status:
            obj = without(obj, "status")
            if "status" in old:
                obj = {**obj, "status": old["status"]}
        return next_generation(obj, old, without(obj, "metadata") != without(old, "metadata"))

    def prepare_status(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Take only the status from the request, and everything else from the stored object."""
        kept = without(old, "status")
        return {**kept, "status": obj["status"]} if "status" in obj else kept

    def problems_of_new(self, obj: ObjectDict) -> Iterable[FieldError]:
        """Validate a new object: its kind, metadata, schema and list keys, and then the CEL rules."""
        type_errors = list(self._type_problems(obj))
        return type_errors or self._with_rule_errors(list(super().problems_of_new(obj)), obj, None)

    def problems_of_update(self, obj: ObjectDict, old: ObjectDict) -> Iterable[FieldError]:
        """Validate an update in the same order as a new object."""
        type_errors = list(self._type_problems(obj))
        return type_errors or self._with_rule_errors(list(super().problems_of_update(obj, old)), obj, old)

    def problems_of_status(self, obj: ObjectDict, old: ObjectDict) -> Iterable[FieldError]:
        """Validate a write to the status subresource, to which only the schema of the status applies."""
        checker = Checker("status")
        node = self._schema.properties.get("status")
        if node is not None and "status" in obj:
            checker.check(node, obj["status"], old.get("status", ABSENT), "status")
        return self._with_rule_errors([*checker.errors, *repeated(self._schema, obj, old, "")], obj, old)

    def warnings(self, obj: ObjectDict, old: ObjectDict | None) -> tuple[str, ...]:
        """Return a warning for each new finalizer whose name has no domain."""
        known = metadata_of(old or {}).get("finalizers", ())
        added = [name for name in metadata_of(obj).get("finalizers", ()) if name not in known]
        return tuple(
            f"metadata.finalizers: {name!r}: prefer a name with a domain, such as example.com/{name}"
            for name in added
            if "/" not in name
        )

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield the violations of the schema, and then the duplicates in lists."""
        checker = Checker()
        checker.check(self._schema, obj, ABSENT if old is None else old, "")
        yield from checker.errors
        yield from repeated(self._schema, obj, old, "")

    def _type_problems(self, obj: ObjectDict) -> Iterator[FieldError]:
        if obj.get("kind") != self._kind:
            yield invalid("kind", obj.get("kind"), f"must be {self._kind}")
        if obj.get("apiVersion") != self._api_version:
            yield invalid("apiVersion", obj.get("apiVersion"), f"must be {self._api_version}")

    def _with_rule_errors(
        self, errors: list[FieldError], obj: ObjectDict, old: ObjectDict | None
    ) -> list[FieldError]:
        """Return the given errors and those of the CEL rules. Some errors prevent the rules' evaluation."""
        if not (self._schema.has_rules and can_check_rules()):
            return errors
        if any(error.stops_rules for error in errors):
            return [*errors, invalid("", OMITTED, _RULES_NOT_CHECKED)]
        return [*errors, *broken_rules(self._schema, obj, old)]


def _with_common_fields(schema: Mapping[str, Any]) -> Mapping[str, Any]:
    """Extend a schema with `apiVersion`, `kind` and `metadata`, without validating the metadata."""
    common_fields = {
        "apiVersion": {"type": "string"},
        "kind": {"type": "string"},
        "metadata": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
    }
    return {**schema, "properties": {**schema.get("properties", {}), **common_fields}}


@lru_cache(maxsize=16)
def _shared_schema(text: str) -> SchemaNode:
    """Read a schema from JSON. Nodes never change, so all servers of a process share them."""
    return read_schema(json.loads(text))


def resources_of(definition: Mapping[str, Any]) -> Iterator[Resource]:
    """Yield a resource for each version that a CustomResourceDefinition serves."""
    spec = definition["spec"]
    names = spec["names"]
    for version in spec["versions"]:
        if not version.get("served"):
            continue
        schema = version["schema"]["openAPIV3Schema"]
        has_status = "status" in version.get("subresources", {})
        api_version = f"{spec['group']}/{version['name']}"
        table = f"{names['plural']}.{spec['group']}"
        node = _shared_schema(json.dumps(_with_common_fields(schema)))
        yield Resource(
            group=spec["group"],
            version=version["name"],
            plural=names["plural"],
            singular=names.get("singular", names["kind"].lower()),
            kind=names["kind"],
            strategy=CustomStrategy(table, names["kind"], api_version, node, has_status),
            columns=custom_columns(version.get("additionalPrinterColumns", ())),
            namespaced=spec["scope"] == "Namespaced",
            has_status=has_status,
            short_names=tuple(names.get("shortNames", ())),
            categories=tuple(names.get("categories", ())),
            verbs=_VERBS,
            typed=False,
            schema=schema,
        )
