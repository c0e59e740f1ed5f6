# Keys of k9s in the view of Runs. Copy this file to ~/.config/k9s/plugins/ on Linux,
# or to ~/Library/Application Support/k9s/plugins/ on a Mac.
# k9s fills in the variables. They reach the shell as arguments, so no name is ever read as code.
plugins:
  kruntimes-why:
    shortCut: Shift-W
    description: Why
    scopes: [runs]
    command: sh
    args:
      - -c
      - env "$@" 2>&1 | less
      - sh
      - KUBECONFIG=$KUBECONFIG
      - kruntimes
      - why
      - $NAMESPACE/$NAME
      - --context=$CONTEXT
  kruntimes-queue:
    shortCut: Shift-Q
    description: Queue
    scopes: [runs]
    command: sh
    args:
      - -c
      - env "$@" 2>&1 | less -S
      - sh
      - KUBECONFIG=$KUBECONFIG
      - kruntimes
      - queue
      - --namespace=$NAMESPACE
      - --context=$CONTEXT
