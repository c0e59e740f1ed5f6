# Lets node drains and other evictions take only one Pod of the Runtime `py` at a time. Apply it in the Runtime's namespace.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: runtime-py
spec:
  maxUnavailable: 1
  # Otherwise Pods that keep crashing use up the budget, and block a node drain. The guard still waits for the Runs of an unready Pod.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      runtime: py
      app: kruntimes-py
    # A Pod that the guard has retired is still ready, but it has left its ReplicaSet and takes only the Runs that are tied to it.
    # So the budget must not count it.
    matchExpressions:
      - {key: kruntimes.io/retired, operator: DoesNotExist}
