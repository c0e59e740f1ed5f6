# Plugins in an image of your own, pinned by hash. HOST_IMAGE is the image that deploy/Dockerfile made, by tag and digest.
#
# The build context is a folder with the plugins' wheels in `wheels`, and a `requirements.txt` that lists each with its hash.
# "Pin plugins by hash" in docs/reference/scheduler.md has the commands.

ARG HOST_IMAGE

FROM ${HOST_IMAGE}
USER 0:0
# Without dependencies: the list is complete, and pip must not replace the scheduler of this image.
RUN --mount=type=bind,source=requirements.txt,target=/mnt/requirements.txt \
    --mount=type=bind,source=wheels,target=/mnt/wheels \
    pip --python /opt/kruntimes install --require-hashes --no-deps --only-binary :all: --no-cache-dir \
      --no-index --find-links /mnt/wheels --requirement /mnt/requirements.txt \
    && pip check \
    && kruntimes plugins list
USER 65532:65532
