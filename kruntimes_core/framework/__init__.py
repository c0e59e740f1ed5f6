"""The hooks of plugins, their registry, the configuration, and the runtime that calls a profile's plugins.

Where to change what:

- another parameter of a hook: `hookspecs.py` or `competing_hookspecs.py`, and also `host_api.py` and
  `runtime/plugin_calls.py`;
- another name that plugins may import: `public.py`;
- what a plugin may declare, or another mistake to refuse: `plugin_registry/checks.py`;
- which distributions are searched, and broken metadata: `plugin_registry/discovery.py`;
- how the bundled plugins are found, and when an installed one replaces them: `plugin_registry/bundled.py`;
- a key of the configuration: `configuration/models.py`.

The docstrings of the hooks, the public names and the keys are their reference in the manual.
"""
