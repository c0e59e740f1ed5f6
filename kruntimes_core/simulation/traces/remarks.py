"""What standard error says about the rows of an export that are not jobs which ran to their end."""

from enum import Enum

RESTORED_SECONDS = 60
"""A Run that started more than this before its creation was restored. A wrong clock seldom explains that."""


class Remark(Enum):
    """Why a row is not a plain job. The value is the note for the user, with `{}` for the number of lines."""

    STEP = "skipped {} with a step of a Slurm job"
    NOT_STARTED = "left out {} with a Slurm job that has not started"
    NOT_ENDED = "read {} with a Slurm job that has not ended, so its duration is too short"
    MAYBE_NOT_STARTED = (
        "read {} with a Slurm job that took no time:"
        " add the column Start to leave out jobs that never started"
    )
    NEVER_RAN = "left out {} with a job that was skipped, or cancelled before it ran"
    REPEATED = "left out {} with a job that ran earlier, and that a re-run only lists again"
    NO_START = "left out {} with a job that has not started"
    NO_END = "left out {} with a job that has not ended"
    ENDED_BEFORE_START = "left out {} with a job whose end is before its start"
    STARTED_BEFORE_ARRIVAL = "read {} without a real wait, because the start is before the arrival"
    RESTORED = "took the start as the arrival in {} with a start long before the arrival, as after a restore"

    @property
    def skips_row(self) -> bool:
        """Whether such a row is not a Run."""
        kept = (Remark.NOT_ENDED, Remark.MAYBE_NOT_STARTED, Remark.STARTED_BEFORE_ARRIVAL, Remark.RESTORED)
        return self not in kept
