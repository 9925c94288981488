"""The full tier's test of examples/wordpress."""

import secrets

import pytest
import requests
import yaml

from steps.clients.kube.pods import name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from tests.help import PROJECT
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(2400)]

COMMENT = "This was posted before the drill"
SALTS = [f"WORDPRESS_{use}_{kind}" for use in ("AUTH", "SECURE_AUTH", "LOGGED_IN", "NONCE") for kind in ("KEY", "SALT")]
OFFLINE = "define('WP_HTTP_BLOCK_EXTERNAL', true);\ndefine('DISABLE_WP_CRON', true);\n"


def example(platform, options):
    """Return the example's objects, in the variant that uploads.yaml describes for storage without ReadWriteMany."""
    rendered = platform.kubectl("kustomize", str(PROJECT / "examples/wordpress"))
    objects = {each["kind"]: each for each in yaml.safe_load_all(rendered)}
    for each in objects.values():
        each["metadata"]["namespace"] = platform.namespace
    claim, deployment = objects["PersistentVolumeClaim"]["spec"], objects["Deployment"]["spec"]
    claim.update(accessModes=["ReadWriteOnce"], storageClassName=options.storage_class or None)
    deployment.update(replicas=1, strategy={"type": "Recreate"})
    [container] = deployment["template"]["spec"]["containers"]
    container["image"] = options.wordpress_image or container["image"]
    [extra] = [each for each in container["env"] if each["name"] == "WORDPRESS_CONFIG_EXTRA"]
    extra["value"] += OFFLINE
    return objects.values()


def request(platform, path, form=None):
    [pod] = platform.kube.all("pods", "app.kubernetes.io/name=wordpress")
    with forward(platform.api, name_of(pod), 80) as port:
        options = {"data": form, "headers": {"Host": "wordpress"}, "allow_redirects": False, "timeout": 300}
        return requests.request("POST" if form else "GET", f"http://{LOOPBACK}:{port}/{path}", **options)


def has_comment(platform):
    return COMMENT in request(platform, "?rest_route=/wp/v2/comments").text


def install(runs, options):
    platform = runs.platform
    platform.succeeds("create-database", cluster=runs.subject.name, database="wordpress", secret="wordpress-db")
    salts = {name: secrets.token_hex() for name in SALTS}
    runs.cleanup.callback(platform.kubectl, "delete", "secret", "wordpress-db")
    runs.cleanup.callback(platform.kubectl, "delete", "deployment", "wordpress")
    platform.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "wordpress-salts"}, "stringData": salts})
    platform.apply(*example(platform, options))
    platform.kubectl("rollout", "status", "deployment/wordpress", "--timeout=600s")
    passwords = dict.fromkeys(("admin_password", "admin_password2"), secrets.token_hex())
    site = {"weblog_title": "Test", "user_name": "admin", "admin_email": "admin@example.invalid", **passwords}
    assert "Success!" in request(platform, "wp-admin/install.php?step=2", site).text
    unmoderated = "UPDATE wordpress.wp_options SET option_value = '0' WHERE option_name = 'comment_previously_approved'"
    runs.subject.shop.commit(unmoderated)


def test_wordpress(runs, platform, subject, options):
    install(runs, options)
    comment = {"comment_post_ID": 1, "author": "reader", "email": "reader@example.invalid", "comment": COMMENT}
    request(platform, "wp-comments-post.php", comment).raise_for_status()
    assert has_comment(platform)

    drill = {"fault": "crash", "app_url": "http://wordpress/", "max_write_downtime_seconds": 300}
    assert platform.succeeds("failover-drill", RUN_SECONDS, cluster=subject.name, **drill).outputs["verdict"] == "PASS"
    assert has_comment(platform)

    backup = platform.succeeds("backup", cluster=subject.name).outputs["backup"]
    subject.shop.commit("DROP SCHEMA wordpress")
    assert not has_comment(platform)
    platform.succeeds("restore", cluster=subject.name, backup=backup, schemas="wordpress")
    assert has_comment(platform)
