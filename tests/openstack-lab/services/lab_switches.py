"""Makes the real services answer as those of some providers do.

A switch is a word in the file `switches` of the state folder; README.md lists them.
"""

import io
import json
from collections.abc import Iterable
from pathlib import Path
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment


def call(
    app: WSGIApplication, service: str, state: str, environ: WSGIEnvironment, start_response: StartResponse
) -> Iterable[bytes]:
    """Passes a call to its service, unless a switch changes or refuses it."""
    file = Path(state, "switches")
    switches = file.read_text().split() if file.exists() else []
    path, version = environ["PATH_INFO"], environ.get("HTTP_OPENSTACK_API_VERSION", "")

    def refuse(status: str, message: str) -> list[bytes]:
        start_response(status, [("Content-Type", "application/json")])
        return [json.dumps({"error": {"message": message}}).encode()]

    if "nova-2.60" in switches and service == "nova" and int(version.split(".")[1]) > 60:
        return refuse("406 Not Acceptable", f"Version {version.split()[1]} is not supported by the API.")
    if "only-ovn" in switches and path.endswith("/lbaas/providers"):
        start_response("200 OK", [("Content-Type", "application/json")])
        return [json.dumps({"providers": [{"name": "ovn"}]}).encode()]
    for switch, part in (("no-tags", "/tags"), ("no-security-groups", "/security-group")):
        if switch in switches and service == "neutron" and part in path:
            return refuse("404 Not Found", "The resource could not be found.")
    if switches and service in ("neutron", "octavia") and environ["REQUEST_METHOD"] == "POST":
        body = json.load(environ["wsgi.input"])
        if "default-ovn" in switches and "loadbalancer" in body:
            body["loadbalancer"].setdefault("provider", "ovn")
        for resource in body.values():
            if "no-security-groups" in switches and "security_groups" in resource:
                return refuse("400 Bad Request", "Unrecognized attribute(s) 'security_groups'")
            if "no-descriptions" in switches:
                resource.pop("description", None)
        changed = json.dumps(body).encode()
        environ.update({"wsgi.input": io.BytesIO(changed), "CONTENT_LENGTH": str(len(changed))})
    return app(environ, start_response)
