#!/bin/sh
# The image's `pip`. The file pip.conf holds each installation to the image's versions, and this script makes one exception.
#
# A command that names its destination with --python or --target may install other versions. The chart's init container and the
# Dockerfiles in deploy/examples do that, and their lists of hashes must stay valid when an upgrade changes the image's versions.
# If such a command resolves dependencies, it still takes kruntimes-core only from the image.
home=$(dirname "$(dirname "$(readlink -f "$0")")")
case " $* " in
  *" --python"[\ =]* | *" --target"[\ =]* | *" -t "*)
    case " $* " in
      *" --no-deps "*) export PIP_CONSTRAINT="${PIP_CONSTRAINT:-/dev/null}" ;;
      *) export PIP_CONSTRAINT="${PIP_CONSTRAINT:-$home/core-constraint.txt}" ;;
    esac
    ;;
esac
exec "$home/bin/python" -m pip "$@"
