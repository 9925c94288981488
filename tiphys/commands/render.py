"""``tiphys render``: write the manifests and the Helm chart from workflows/, eventsources/ and sensors/."""

from pathlib import Path

import click

import tiphys
lazy from tiphys.rendering import Rendering, not_honoured


@click.command()
@click.option("--check", "only_check", is_flag=True, help="Fail if a file is out of date, without writing anything.")
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path(tiphys.__file__).parent.parent / "manifests",
    help="Folder for the manifests. The chart goes into charts/ next to it. [default: the project's manifests/]",
)
def render(only_check: bool, out: Path) -> None:
    """Generate the manifests and the Helm chart from workflows/.

    The command also checks that the local platform supports every field. To install the manifests by hand, see
    docs/helm.md#kustomize.
    """
    try:
        rendering = Rendering.of_project(out / "base")
    except ValueError as error:
        raise click.ClickException(str(error)) from error
    problems = not_honoured(rendering.objects)
    if only_check:
        problems += rendering.differences()
    else:
        # Render again if any file changed, because docs/rights.md depends on overlays that may have just changed.
        if written := rendering.write():
            written = sorted({*written, *Rendering.of_project(rendering.base).write()})
        click.echo(f"{len(rendering.files)} files in {rendering.base}: {len(written)} changed")
        for name in written:
            click.echo(f"  {name}")
    if problems:
        for problem in problems:
            click.echo(problem, err=True)
        raise click.ClickException(f"{len(problems)} problems" + ("; run `tiphys render`" if only_check else ""))
    if only_check:
        click.echo(f"{len(rendering.files)} files in {rendering.base} are up to date")
