# The tag vX.Y.Z publishes the step image for amd64 and arm64 as ghcr.io/OWNER/step:X.Y.Z (which the chart and the kit
# use) and :vX.Y.Z, and then the Helm chart as oci://ghcr.io/OWNER/charts/tiphys, version X.Y.Z. The GitHub release
# gets the wheel and the rendered kit. The image and those files have attestations of their provenance.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Check that the tag is the package's version
        run: |
          version=$(python3 -c 'import sys, tomllib; print(tomllib.load(sys.stdin.buffer)["project"]["version"])' <pyproject.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but pyproject.toml has version $version. Change one of them."
            exit 1
          fi
      - name: Check that the manifests of this version are recorded
        run: python3 tests/help/released_manifests.py verify

  test:
    needs: version
    strategy:
      matrix:
        command: [.ci/run, make test-all]
    uses: ./.github/workflows/ci.yml
    with:
      command: ${{ matrix.command }}

  # Each architecture is built and started on its own hardware.
  image:
    needs: test
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build the step image and check that it starts
        run: |
          docker build -f images/step/Dockerfile -t step \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          docker run --rm step --help
      - name: Push it with the architecture in its tag
        env:
          ARCH: ${{ matrix.arch }}
          TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          image="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/step:${GITHUB_REF_NAME#v}-$ARCH"
          docker tag step "$image"
          docker push "$image"

  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
      attestations: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: azure/setup-helm@v5
        with:
          version: v4.3.3
      - name: Name this owner's image in the chart and the kit
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/step"
          printf 'annotations:\n  tiphys.dev/step-image: %s\n' "$image" >>charts/tiphys/Chart.yaml
          printf 'images:\n  - {name: registry.invalid/tiphys/step, newName: %s}\n' "$image" >>manifests/kit/kustomization.yaml
          sed -i '/^resources:/a\  - ../activation' manifests/kit/kustomization.yaml
      - name: Build the wheel and the kit
        run: |
          make setup
          TIPHYS_COMPILE=never .venv/bin/uv build --wheel --no-build-isolation
          kubectl kustomize manifests/kit >"dist/tiphys-kit-${GITHUB_REF_NAME#v}.yaml"
      - name: Package the chart
        run: |
          cp LICENSE charts/tiphys/
          helm lint --strict charts/tiphys
          helm package charts/tiphys
      - name: Publish the image for both architectures
        id: image
        env:
          TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          image="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/step"
          version="${GITHUB_REF_NAME#v}"
          docker buildx imagetools create --tag "$image:$version" --tag "$image:v$version" \
            "$image:$version-amd64" "$image:$version-arm64"
          digest=$(docker buildx imagetools inspect "$image:$version" --format '{{json .Manifest}}' | jq -r .digest)
          printf 'name=%s\ndigest=%s\n' "$image" "$digest" >>"$GITHUB_OUTPUT"
      - uses: actions/attest@v4
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
          create-storage-record: false  # It would need another permission.
      - uses: actions/attest@v4
        with:
          subject-path: |
            dist/tiphys-*
            tiphys-*.tgz
      - name: Publish the chart
        env:
          TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "tiphys-${GITHUB_REF_NAME#v}.tgz" "oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"
      - name: Create the release
        env:
          GH_TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." dist/tiphys-* tiphys-*.tgz
