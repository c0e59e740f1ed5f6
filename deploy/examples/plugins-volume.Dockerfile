# An image with installed plugins and nothing else, to be mounted as a volume beside the scheduler. HOST_IMAGE is the image that
# deploy/Dockerfile made: its Python decides which wheels fit.
#
# The build context is a folder with the plugins' wheels in `wheels`, and a `requirements.txt` that lists each with its hash.
# "Pin plugins by hash" in docs/reference/scheduler.md has the commands.

ARG HOST_IMAGE

FROM ${HOST_IMAGE} AS build
USER 0:0
RUN --mount=type=bind,source=requirements.txt,target=/mnt/requirements.txt \
    --mount=type=bind,source=wheels,target=/mnt/wheels \
    pip install --target /plugins --require-hashes --no-deps --only-binary :all: --no-cache-dir \
      --no-index --find-links /mnt/wheels --requirement /mnt/requirements.txt \
    && pip check \
    && kruntimes plugins list

FROM scratch
COPY --from=build /plugins /
