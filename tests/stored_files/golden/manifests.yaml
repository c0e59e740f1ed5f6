# Two warm Pods of the Runtime "py" and four Runs that wait. Try it:
#   kruntimes plan -f docs/examples/first-plan.yaml
apiVersion: v1
kind: Pod
metadata:
  name: py-0
  labels: {runtime: py}
  annotations: {kruntimes.io/capacity.runs: "2"}
status:
  phase: Running
  conditions:
  - {type: Ready, status: "True"}
  - {type: kruntimes.io/RuntimedReady, status: "True", lastProbeTime: "2026-01-02T03:04:05Z"}
---
apiVersion: v1
kind: Pod
metadata:
  name: py-1
  labels: {runtime: py}
  annotations: {kruntimes.io/capacity.runs: "4"}
status:
  phase: Running
  conditions:
  - {type: Ready, status: "True"}
  - {type: kruntimes.io/RuntimedReady, status: "True", lastProbeTime: "2026-01-02T03:04:05Z"}
---
# Lands on py-1, the less loaded of the two: a quarter of its places instead of a half.
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata:
  name: embed
  labels: {app: embed}
spec:
  runtime: py
  mode: {task: {entrypoint: embed.py}}
---
# Both Pods would be half full with it, and py-0 has the smaller name: the preference decides for py-1.
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata:
  name: evaluate
spec:
  runtime: py
  mode: {task: {entrypoint: evaluate.py}}
  affinity:
    runAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 10
        runAffinityTerm:
          labelSelector: {matchLabels: {app: embed}}
          topologyKey: kruntimes.io/runtime-pod
---
# Must be beside a Run that is not there: waits for one.
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata:
  name: report
spec:
  runtime: py
  mode: {task: {entrypoint: report.py}}
  affinity:
    runAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - labelSelector: {matchLabels: {app: warehouse}}
        topologyKey: kruntimes.io/runtime-pod
---
# Asks for what no Pod of its Runtime has: nothing that ends will make room for it.
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata:
  name: train
spec:
  runtime: py
  mode: {task: {entrypoint: train.py}}
  resources: {requests: {gpu: "4"}}
