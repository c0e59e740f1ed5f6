"""mypy cannot check the keys that pydantic reads from a dump, and a wrong one would just get its default."""

import pytest

from kruntimes_core.engine import dump_format as written
from kruntimes_core.planner import dumped_history as read


@pytest.mark.parametrize(
    ("model", "document"),
    [
        (read._Head, written.DumpDocument),
        (read._Runtime, written.DumpedRuntime),
        (read._Charges, written.DumpedCharges),
        (read._Tenant, written.DumpedTenant),
        (read._Hold, written.DumpedHold),
        (read._RunNotes, written.RunNotes),
    ],
)
def test_a_plan_reads_only_keys_that_a_scheduler_writes(model, document) -> None:
    assert set(model.model_json_schema()["properties"]) <= set(document.__annotations__)
