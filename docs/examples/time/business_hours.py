from datetime import datetime, time, timedelta
from zoneinfo import ZoneInfo

from kruntimes_core import Reject, hookimpl

ZONE = ZoneInfo("Europe/Berlin")
OPENS = time(9)
CLOSES = time(17)

host_api = ">=1.3,<2"
reasons = {"OutsideBusinessHours": "business hours to begin"}


@hookimpl
def admit(now: datetime) -> Reject | None:
    """Reject all Runs outside business hours, and ask for a retry when these next begin."""
    day = now.astimezone(ZONE).date()
    while day.weekday() >= 5 or now >= datetime.combine(day, CLOSES, ZONE):
        day += timedelta(days=1)
    opens = datetime.combine(day, OPENS, ZONE)
    return Reject("OutsideBusinessHours", retry_at=opens) if now < opens else None
