"""The only package that talks to an API server: watches come in, status patches go out.

It decides nothing; it drives the engine. Transport, clocks, random source and plugin worker are arguments,
and it uses plain asyncio alone, so that tests run the same code in virtual time.

`scheduler/scheduler.py` creates and connects the parts. An object reaches the engine, and a bind leaves it,
along this path:

1. `informers/reflector.py` lists and watches through `client/http.py`, and lists again if a watch breaks.
2. `informers/event_handler.py` turns the objects into events of the engine.
3. `scheduler/scheduling_loop.py` ticks the engine, hands its work to the plugin worker and its calls to the
   dispatcher, and sleeps until something happens.
4. `api_dispatcher.py` sends a bounded number of requests at a time, and reports each response to the engine.
   `request_shares.py` says what may be sent, and `api_responses.py` judges what a response proves.

`leader_election/` elects the leader, and `scheduler/leader_callbacks.py` says what each part does when
leadership begins or ends. `informers/plugin_informers.py` runs a reflector for each source that plugins
watch, and `plugin_rbac.py` derives the rules that these need. `permissions.py` lists the scheduler's own.
`garbage_collection.py` keeps the collector from pausing the process for long.

`guard/` and `scaling/` are not part of the scheduler. They let Runs end before their Pod is deleted.
"""
