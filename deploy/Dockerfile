# The image of `kruntimes scheduler`. Build it from the root of the checkout, on a base that you name by tag and digest:
#
#   docker build --file deploy/Dockerfile --tag <repository>:0.6.0 \
#     --build-arg BASE_IMAGE=docker.io/library/python:3.11-slim-trixie@sha256:<digest> .
#
# Third-party packages are pinned by hash in the two lock files. Our own packages come only from this checkout.

ARG BASE_IMAGE

FROM ${BASE_IMAGE} AS build
ARG BASE_IMAGE
# A tag alone may be another image tomorrow.
RUN case "${BASE_IMAGE}" in \
      *:*@sha256:*) ;; \
      *) echo "BASE_IMAGE=${BASE_IMAGE}: name it by tag and digest, as python:3.11-slim-trixie@sha256:..." >&2; exit 2 ;; \
    esac
WORKDIR /src
COPY deploy/requirements.lock deploy/build.lock ./deploy/
# Only wheels: pip then executes no third-party code here, and needs no compiler.
RUN python -m venv --without-pip /opt/kruntimes \
    && pip --python /opt/kruntimes install --require-hashes --no-deps --only-binary :all: \
         --no-cache-dir --no-compile --requirement deploy/requirements.lock
RUN python -m venv --without-pip /build \
    && pip --python /build install --require-hashes --no-deps --only-binary :all: \
         --no-cache-dir --requirement deploy/build.lock
COPY pyproject.toml README.md LICENSE ./
COPY kruntimes_core ./kruntimes_core
COPY plugins ./plugins
RUN pip --python /build wheel --no-index --no-deps --no-build-isolation --wheel-dir /wheels .
RUN pip --python /opt/kruntimes install --no-index --no-deps --no-cache-dir --no-compile /wheels/*.whl \
    # The folder /plugins comes last on the import path: packages in it add to those of the image, and replace
    # only bundled plugins.
    && echo /plugins > "$(/opt/kruntimes/bin/python -c 'import site; print(site.getsitepackages()[0])')/plugins.pth" \
    && python -m compileall -q --invalidation-mode unchecked-hash /opt/kruntimes/lib

FROM ${BASE_IMAGE}
LABEL org.opencontainers.image.title="kruntimes-scheduler" \
      org.opencontainers.image.description="Places Runs on warm Runtime Pods; every rule of placement is a plugin" \
      org.opencontainers.image.version="0.6.0" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /opt/kruntimes /opt/kruntimes
ENV PATH=/opt/kruntimes/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONSAFEPATH=1 \
    PYTHONUNBUFFERED=1
EXPOSE 8080 8081
# A number, because only then the kubelet can tell that the user is not root. It needs no entry in /etc/passwd.
USER 65532:65532
# The scheduler itself: the platform's Deployment gives flags and no command.
ENTRYPOINT ["kruntimes-scheduler"]
