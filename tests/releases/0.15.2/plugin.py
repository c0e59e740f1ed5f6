"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from pydantic import BaseModel, SecretStr

from kruntimes_core import LabelSelector, Reject, hookimpl


class Auth(BaseModel):
    user: str = "scheduler"


class Bearer(Auth):
    token: SecretStr


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    reasons = {"Closed": "a runtime pod that is open for it"}  # noqa: RUF012

    class Arguments(BaseModel):
        annotation: str = "avoid"
        auth: Auth = Bearer(token=SecretStr("made-up-token"))

    def __init__(self, arguments):
        self.annotation = arguments.annotation
        self.token = arguments.auth.token.get_secret_value()

    @hookimpl
    def filter(self, run, pod):
        if run.annotations.get(self.annotation) == pod.name:
            return Reject("Closed")
        return None

    @hookimpl
    def score(self, pod):
        return 0 if pod.targets.count(LabelSelector.of({"app": "db"})) else 100
