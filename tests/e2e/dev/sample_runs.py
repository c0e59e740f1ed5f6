"""A manifest of Runs for `kubectl apply`."""

RUNS = """
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: embed, labels: {app: embed}}
spec: {runtime: py, mode: {task: {entrypoint: embed.py}}}
---
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: train}
spec: {runtime: py, mode: {task: {entrypoint: train.py}}, resources: {requests: {gpu: "4"}}}
"""
