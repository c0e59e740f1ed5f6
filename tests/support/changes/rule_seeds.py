"""A random sequence of good and bad rules and of ways back, after which the manual must bring a good release.

The steps do not let Helm wait, so that each begins with whatever the last one has left. A seed fixes the
choices, but not the timing of the real programs.
"""

from collections.abc import Mapping

from changes.rule_site import BROKEN, ROLLBACK, RULE, WATCHING, RuleSite, plugin_files
from programs import HELM, HELM_3

FORBIDDEN, SYNTAX_ERROR = "cannot list configmaps", "SyntaxError"


def random_rules(site: RuleSite) -> None:
    """Check after each step that the right rule decides, and repair the release at the end."""
    _Sequence(site).run()


class _Sequence:
    def __init__(self, site: RuleSite) -> None:
        self._site, self._random = site, site.random
        self._good_revision: int | None = None
        """The last revision in which a rule has decided."""
        self._last_step = ""
        self._earlier_values: list[tuple[dict[str, str], bool]] = []
        """The files and the grant after each step."""

    def run(self) -> None:
        site, random = self._site, self._random
        # Most faults need the server-side apply of Helm 4.
        site.install(random.choice((HELM_3, HELM, HELM)))
        site.rolled_out()
        for _ in range(random.randint(3, 5)):
            self._step(random.choice(self._possible_steps()))
        self._repair()

    def _possible_steps(self) -> list[str]:
        site = self._site
        steps = ["ship or change", "ship a bad file"]
        steps += ["ship a watch"] * (WATCHING not in site.files) + ["remove"] * len(site.files)
        steps += ["revoke" if site.granted else "grant"] * (WATCHING in site.files or site.granted) * 2
        steps += ["roll back"] * (site.revision() > 1) + ["undo"] * (len(site.replica_sets()) > 1) * 2
        return steps

    def _step(self, step: str) -> None:
        site = self._site
        site.note(f"STEP {step}")
        if step == "undo":
            site.undo()
        elif step == "roll back":
            site.roll_back(site.revision() - 1)
        elif step == "remove":
            site.remove(self._random.choice(sorted(site.files)))
        else:
            self._change_the_values(step)
        self._last_step = step
        self._earlier_values.append((dict(site.files), site.granted))
        self._check(site.files_of_template() if step == "undo" else site.files)

    def _change_the_values(self, step: str) -> None:
        site = self._site
        match step:
            case "ship or change":
                site.write_rule()
            case "ship a bad file":
                site.files[RULE] = BROKEN
                if self._random.random() < 0.3 and site.is_rolled_out() and not site.has_undone:
                    site.upgrade_until_helm_rolls_back()
                    return
            case "ship a watch":
                site.write_watching_rule()
                site.granted |= self._random.random() < 0.3
            case "grant" | "revoke":
                site.granted = step == "grant"
        site.upgrade()

    def _check(self, files: Mapping[str, str]) -> None:
        """Wait until the rollout of these files has ended or stalled, and let the leader decide."""
        site = self._site
        if BROKEN in files.values():
            site.until(lambda: site.is_stalled_by(SYNTAX_ERROR), "exit of the new replica")
        elif self._lacks_permission(files):
            # A replica that has read the resource before the revocation stays ready.
            site.until(lambda: site.is_rolled_out() or site.is_stalled_by(FORBIDDEN), "end or stall")
        else:
            site.rolled_out()
            site.decides_by(files)
            if RULE in files and self._last_step not in ("undo", "roll back"):
                self._good_revision = site.revision()
            return
        self._check_the_old_leader()

    def _check_the_old_leader(self) -> None:
        site = self._site
        site.until(lambda: len(site.kubelet.ready) == 1, "single ready replica")
        (name,) = site.kubelet.ready
        if not self._lacks_permission(files := plugin_files(site.kubelet.running[name].files)):
            site.decides_by(files)

    def _lacks_permission(self, files: Mapping[str, str]) -> bool:
        return WATCHING in files and not self._site.granted

    def _repair(self) -> None:
        """Return to the last good revision, or correct only what is wrong and upgrade."""
        site = self._site
        site.note("REPAIR")
        if stalled := any(map(site.is_stalled_by, (FORBIDDEN, SYNTAX_ERROR))):
            site.exceed_the_deadline()
        if self._random.random() < 0.5 and self._good_revision:
            site.roll_back(self._good_revision)
        else:
            if site.files.get(RULE, BROKEN) == BROKEN and not self._lacks_only_the_permission():
                site.write_rule()
            site.granted |= WATCHING in site.files
            # The manual names these two cases, in which the option could restore the bad revision.
            goes_back = stalled and (site.files, site.granted) in self._earlier_values
            site.upgrade("" if self._last_step == "undo" or goes_back else ROLLBACK)
        site.rolled_out()
        site.decides_by(site.files)

    def _lacks_only_the_permission(self) -> bool:
        return self._lacks_permission(self._site.files) and BROKEN not in self._site.files.values()
