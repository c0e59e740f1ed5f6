"""The hooks of plugins, their registry, the configuration, and the runtime that calls a profile's plugins.

Where to change what:

- another name that plugins may import: `public.py`;
- what a plugin may declare, or another mistake to refuse: `plugin_registry/checks.py`;
- which distributions are searched, and broken metadata: `plugin_registry/discovery.py`;
- how the bundled plugins are found, and when an installed one replaces them: `plugin_registry/bundled.py`;
- a key of the configuration: `configuration/models.py`.

To give a hook another parameter:

1. Declare it in `hookspecs.py` or `competing_hookspecs.py`, and pin it in tests/framework/test_hookspecs.py.
2. Add it to the hook's tuple in `runtime/plugin_calls.py`. Search all packages for that tuple, and pass the
   value in each call. For `prefilter`, edit `runtime/prefilter.py` instead.
3. If a cached result of `filter` or `score` depends on it, add it to the key in `runtime/result_cache.py`.
4. Give `plugins check` a value for it, in cases.py, situations.py or hook_rules.py of testing/conformance.
5. Add a version to `host_api.py`, which docs/reference/plugin-api.md and docs/operate/upgrade.md list.

The docstrings of the hooks, the public names and the keys are their reference in the manual.
"""
