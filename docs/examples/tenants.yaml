# Two Pods with room for three Runs each; six Runs of tenant a, then two of tenant b.
apiVersion: v1
kind: Pod
metadata:
  name: py-0
  labels: {runtime: py}
  annotations: {kruntimes.io/capacity.runs: "3"}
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
  annotations: {kruntimes.io/capacity.runs: "3"}
status:
  phase: Running
  conditions:
  - {type: Ready, status: "True"}
  - {type: kruntimes.io/RuntimedReady, status: "True", lastProbeTime: "2026-01-02T03:04:05Z"}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: a-1, labels: {tenant: a}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: a-2, labels: {tenant: a}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: a-3, labels: {tenant: a}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: a-4, labels: {tenant: a}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: a-5, labels: {tenant: a}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: a-6, labels: {tenant: a}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: b-1, labels: {tenant: b}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: b-2, labels: {tenant: b}}
spec: {runtime: py, mode: {task: {entrypoint: main.py}}}
