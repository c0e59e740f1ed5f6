"""The marks of a retired Pod, the fields that tie a Run to a Pod, and the sentence that explains the wait."""

from kruntimes_core.model.metadata import RETIRED, UNSCHEDULABLE
from kruntimes_core.testing.objects import affinity_object, term_object

DRAINED = {"annotations": {UNSCHEDULABLE: "true"}}
LABELLED = {"labels": {RETIRED: "true"}}
BY_THE_GUARD = DRAINED | LABELLED
SANDBOX, DATABASE = {"app": "sandbox"}, {"app": "db"}
IN_WORKSPACE = {"workspace": "ws"}


def near(*labels):
    return {"affinity": affinity_object(required=map(term_object, labels))}


SENTENCE = "The guard has retired the Pod py-0, and will delete it when its Runs have ended."
