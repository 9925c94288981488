# The image of every step: Python, the client libraries and the step program. Steps need no shell, run as a non-root
# user, and write only to /tmp.
# Build from the repository root:  docker build --platform linux/amd64 -f images/step/Dockerfile -t registry.invalid/tiphys/step:0.11.0 .
# Export a CycloneDX SBOM:         docker build -f images/step/Dockerfile --target sbom -o . .
ARG BASE=docker.io/library/python:3.15-slim

FROM ${BASE} AS build
ENV PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore
WORKDIR /src
COPY images/step/requirements.lock ./
RUN python -m venv --without-pip /opt/step && \
    pip --python /opt/step/bin/python install --require-hashes --only-binary :all: -r requirements.lock
# Remove unused code, which is two thirds of the total size: the generated Kubernetes API classes (sync and async), the
# connector's C libraries (steps use pure Python), and all AWS services except S3 and the credential providers.
RUN cd /opt/step/lib/python3*/site-packages && \
    rm -rf kubernetes/aio kubernetes/client/api kubernetes/client/apis mysql/vendor mysql/ai _mysql_connector*.so && \
    find botocore/data -mindepth 1 -maxdepth 1 -type d \
        ! -name s3 ! -name sts ! -name sso ! -name sso-oidc -exec rm -rf {} +
# The compiler and the build backend stay out of the image.
RUN command -v gcc || { apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev; }
COPY images/step/requirements-build.lock ./
RUN python -m venv --without-pip /opt/build && \
    pip --python /opt/build/bin/python install --require-hashes --only-binary :all: -r requirements-build.lock
COPY pyproject.toml setup.py README.md ./
COPY steps ./steps
RUN TIPHYS_COMPILE=always pip --python /opt/build/bin/python wheel --no-index --no-deps --no-build-isolation -w dist . && \
    pip --python /opt/step/bin/python install --no-index --no-deps dist/*.whl && rm /opt/step/bin/tiphys && \
    python -m compileall -q -j 0 /opt/step/lib

FROM ${BASE} AS inventory
COPY --from=build /opt/step /opt/step
COPY images/step/sbom.py ./
RUN /opt/step/bin/python -B sbom.py >/sbom.json

FROM scratch AS sbom
COPY --from=inventory /sbom.json /

FROM ${BASE}
LABEL org.opencontainers.image.title="Tiphys step" \
      org.opencontainers.image.description="Steps of the Tiphys MySQL runbooks for Argo" \
      org.opencontainers.image.source="https://github.com/tiphys/tiphys" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="0.11.0"
COPY --from=build /opt/step /opt/step
COPY --from=inventory /sbom.json /opt/step/sbom.json
ENV PATH=/opt/step/bin:$PATH HOME=/tmp PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
USER 65532:65532
ENTRYPOINT ["step"]
