"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from configparser import ConfigParser
from typing import Any

from pydantic import BaseModel, SecretStr, model_validator

from kruntimes_core import LabelSelector, Reject, hookimpl


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    reasons = {"Closed": "a runtime pod that is open for it"}  # noqa: RUF012

    class Arguments(BaseModel):
        token: SecretStr | None = None
        settings: Any = None

        @model_validator(mode="after")
        def read_settings(self):
            self.settings = ConfigParser()
            self.settings.read_string("[rule]\nannotation = avoid\nclock = %H:%M\n")
            return self

    def __init__(self, arguments):
        self.annotation = arguments.settings["rule"]["annotation"]

    @hookimpl
    def filter(self, run, pod):
        if run.annotations.get(self.annotation) == pod.name:
            return Reject("Closed")
        return None

    @hookimpl
    def score(self, pod):
        return 0 if pod.targets.count(LabelSelector.of({"app": "db"})) else 100
