"""Gives each scorer of a profile its weight.

LeastLoaded scores by rank, so its points span 0 to 100 however little the loads differ. With equal weights,
it would outweigh a scorer that somebody added in order to decide.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.framework.supplied_plugins import SUPPLIED, TIE_BREAKER

DECIDING_WEIGHT = 101
"""With this weight, one point outweighs the full score of a plugin that has the weight 1."""


def scorer_weights(stated: Mapping[str, int | None]) -> dict[str, int]:
    """Return the weight of each scorer of a profile.

    stated: for each scorer, its weight in the configuration or its `default_weight`, or None without either.
    """
    has_added_scorer = bool(stated.keys() - set(SUPPLIED))
    none_is_stated = all(weight is None for weight in stated.values())
    if has_added_scorer and none_is_stated and TIE_BREAKER in stated:
        return {name: 1 if name == TIE_BREAKER else DECIDING_WEIGHT for name in stated}
    return {name: weight or 1 for name, weight in stated.items()}


def weighted(plugins: Sequence[ActivePlugin]) -> tuple[ActivePlugin, ...]:
    """Return the plugins of a profile, with the weights that the scorers have beside each other."""
    scorers = [plugin for plugin in plugins if "score" in plugin.hooks]
    weights = scorer_weights(
        {plugin.name: plugin.weight if plugin.weight_is_stated else None for plugin in scorers}
    )
    changed = {plugin.name for plugin in scorers if plugin.weight != weights[plugin.name]}
    return tuple(
        replace(plugin, weight=weights[plugin.name]) if plugin.name in changed else plugin
        for plugin in plugins
    )
