"""The `kruntimes` command: it reads options, calls the packages below, and shows their results.

A command is a module that `main.py` lists. Its help is also its reference in the manual. An option of
`scheduler` or `guard` also needs a field in server/options.py, and a use in that package. `start.py` has
what happens before a command begins and after it ends. A command that imports or calls plugins goes
through `commands.py`, which reports the plugin and ends the command if a call hangs.

`cluster_access.py` reaches the leader or reads live objects. `why` gets its document from
`cluster_answers.py`, and shows it with `answer_output.py`. `plugins/templates/` has what `plugins new`
writes.
"""
