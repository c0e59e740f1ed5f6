"""Resource event handlers, each of which turns the API objects of one resource into events of the engine."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from kruntimes_core.cluster.client.errors import in_namespace
from kruntimes_core.cluster.client.resources import PODS, RUNS, WORKSPACES, ApiResource
from kruntimes_core.engine import events
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.fields import Object, members
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.watch import PackedObject, Source, object_key

KnownRun = Callable[[str, str], RunObservation | None]
"""Returns the last observation of the Run with a namespace and name, or None."""
WITHOUT_OPTIONAL = "only runs that name one wait"
"""What follows when workspaces are forbidden."""
WITHOUT_WATCHED = "runs wait if their profile has a plugin that watches them"


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceCollection:
    """The objects of one resource that are listed or watched, and how each of them is decoded."""

    resource: ApiResource
    namespace: str | None
    """The namespace that is followed, or None for all."""
    decode: Callable[[Object], Any]
    """Returns the observation of an object, or None if the object does not concern the scheduler."""
    for_plugins: bool = False
    """Whether plugins watch the resource. For them, one that is not served is unknown rather than empty."""

    @property
    def may_be_aggregated(self) -> bool:
        """Whether an aggregated server may serve the resource. Its versions need have no order."""
        return self.for_plugins and bool(self.resource.group)

    @property
    def title(self) -> str:
        """The resource and its namespace for messages, as in `pods in team-a`."""
        return in_namespace(self.resource.title, self.namespace)


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceEventHandler(ResourceCollection):
    """Decodes the objects of one resource, and passes on an event for each change at once."""

    observe: Callable[[Any], Any]
    """Builds the event for an observation."""
    gone: Callable[..., Any]
    """Builds the event from the namespace, name, uid and version of an object that is gone."""
    listed: Callable[..., Any]
    """Builds the event from the observations, version and namespace of a whole list."""
    handle: Callable[[Any], None]
    """Takes each event."""
    reached: Callable[[str], None] = lambda version: None
    """Called with the version of each bookmark: the watch has shown all up to it."""
    behind: Callable[[], bool] = lambda: False
    """Whether the watch ended too far behind, so that a list is needed."""
    meanwhile: str = WITHOUT_OPTIONAL
    """What follows while an optional resource cannot be read."""
    look_again_seconds: float = 60.0
    """The longest pause between two tries while an optional resource is forbidden or not served."""

    def on_update(self, obj: Object) -> None:
        """Pass on the event for an object that was added or modified."""
        observation = self.decode(obj)
        if observation is None:
            self.on_delete(obj)
        else:
            self.handle(self.observe(observation))

    def on_delete(self, obj: Object) -> None:
        """Pass on the event for an object that was deleted, or no longer concerns the scheduler."""
        fields = members(obj.get("metadata"))
        names = {"namespace": "namespace", "name": "name", "uid": "uid", "version": "resourceVersion"}
        arguments = {argument: str(fields.get(field) or "") for argument, field in names.items()}
        self.handle(self.gone(**arguments))

    def on_replace(self, observations: tuple[Any, ...], version: str) -> None:
        """Pass on the event for a complete list. Any object that is not in the list is gone."""
        self.handle(self.listed(observations=observations, version=version, namespace=self.namespace))

    def on_forbidden(self) -> None:
        """Report that an optional resource may not be read. Its objects are unknown until the next list."""
        self.handle(self.listed(observations=(), namespace=self.namespace, forbidden=True))

    def on_not_served(self, detail: str) -> None:
        """Report that the API server does not have an optional resource.

        detail: see `ApiFailure`.
        """
        if self.for_plugins:
            self.handle(self.listed(observations=(), not_served=detail))
        else:
            self.on_replace((), "")

    def on_served_but_failing(self) -> None:
        """Report that a resource that plugins watch is served now, but cannot be listed yet."""
        self.handle(self.listed(observations=(), failing=True))


def resource_event_handlers(
    decoder: Decoder,
    namespaces: Sequence[str] | None,
    handle: Callable[[events.Event], None],
    known_run: KnownRun = lambda namespace, name: None,
    reached: Callable[[ApiResource, str | None, str], None] = lambda resource, namespace, version: None,
    behind: Callable[[ApiResource, str | None], bool] = lambda resource, namespace: False,
) -> list[ResourceEventHandler]:
    """Return the handlers of Pods, workspaces and Runs for each of `namespaces`, or for all if it is None.

    known_run: returns a Run's last observation, whose unchanged parts are not decoded again.
    reached: called for each bookmark, with the resource and the namespace of the watch.
    behind: returns whether that watch ended too far behind, so that a list is needed.
    """
    scopes = (None,) if namespaces is None else namespaces
    return [
        ResourceEventHandler(
            resource=resource,
            namespace=namespace,
            decode=decode,
            observe=observe,
            gone=gone,
            listed=listed,
            handle=handle,
            reached=partial(reached, resource, namespace),
            behind=partial(behind, resource, namespace),
        )
        for namespace in scopes
        for resource, decode, observe, gone, listed in (
            (PODS, decoder.pod, events.PodObserved, events.PodGone, events.PodsListed),
            (
                WORKSPACES,
                decoder.workspace,
                events.WorkspaceObserved,
                events.WorkspaceGone,
                events.WorkspacesListed,
            ),
            (RUNS, _run_decoder(decoder, known_run), events.RunObserved, events.RunGone, events.RunsListed),
        )
    ]


def watched_object_handler(source: Source, handle: Callable[[events.Event], None]) -> ResourceEventHandler:
    """Return the handler of a source that plugins watch. Its observations are `PackedObject`s."""

    def gone(namespace: str, name: str, **_: str) -> events.Event:
        key = object_key({"metadata": {"namespace": namespace, "name": name}})
        return events.ObjectChanged(source, key, None)

    def listed(
        observations: Sequence[PackedObject],
        forbidden: bool = False,
        not_served: str | None = None,
        failing: bool = False,
        **_: object,
    ) -> events.Event:
        if forbidden or failing or not_served is not None:
            return events.ObjectsUnavailable(source, forbidden, detail=not_served or "", failing=failing)
        return events.ObjectsListed(source, {obj.key: obj for obj in observations})

    return ResourceEventHandler(
        resource=ApiResource(
            plural=source.plural,
            group=source.group,
            version=source.version or "v1",
            selector=(("labelSelector", source.selector),) if source.selector else (),
            optional=True,
            any_version=not source.version,
            list_only="watch" not in source.verbs,
        ),
        namespace=source.namespace,
        decode=_packed,
        observe=lambda obj: events.ObjectChanged(source, obj.key, obj),
        gone=gone,
        listed=listed,
        handle=handle,
        meanwhile=WITHOUT_WATCHED,
        look_again_seconds=5.0,
        for_plugins=True,
    )


def _packed(obj: Object) -> PackedObject | None:
    """Pack an object without `managedFields`, as `kubectl get` shows it.

    Return None if it has no metadata.
    """
    if not isinstance(obj, dict) or not isinstance(obj.get("metadata"), dict):
        return None
    obj["metadata"].pop("managedFields", None)
    return PackedObject(obj)


def _run_decoder(decoder: Decoder, known_run: KnownRun) -> Callable[[Object], RunObservation]:
    """Return a function that decodes a Run, and reuses the unchanged parts of its last observation."""

    def decode(obj: Object) -> RunObservation:
        metadata = obj.get("metadata")
        if isinstance(metadata, dict):
            namespace = metadata.get("namespace")
            name = metadata.get("name")
            if isinstance(namespace, str) and isinstance(name, str):
                return decoder.run(obj, known_run(namespace, name))
        return decoder.run(obj)

    return decode
