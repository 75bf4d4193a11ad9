"""Octavia's provider drivers. The real ones need virtual machines or OVN.

`amphora` starts HAProxy in a network namespace, which connects from another address than the balancer's.
`ovn` translates packets with nftables, and refuses what the OVN provider lacks. As with both, a change
stays pending for a moment: `work` finds it in the database.

They also have the known faults of the real ones. An amphora that misses a change serves on, while its listeners
show ERROR. OVN cuts the connections of a disabled member, and does not use it again, as before October 2025.
"""

import ipaddress
import os
import signal
import socket
import subprocess
import time
import traceback
from pathlib import Path
from typing import Any

from octavia.api.drivers import driver_factory
from octavia.api.drivers.driver_agent import driver_updater
from octavia.common import utils
from octavia.db import api as database
from octavia.db import repositories
from octavia_lib.api.drivers import exceptions, provider_base

STATE = Path(os.environ["LAB_STATE"])


class Amphora(provider_base.ProviderDriver):
    name = "amphora"

    def accept(self, *resources: Any, **options: Any) -> None:
        """Leaves the change to `work`."""

    def __init__(self) -> None:
        self.validate_flavor = self.accept
        for kind in ("loadbalancer", "listener", "pool", "member", "health_monitor"):
            for action in ("create", "update", "delete"):
                setattr(self, f"{kind}_{action}", self.accept)


class Ovn(Amphora):
    name = "ovn"

    def accept(self, *resources: Any, **options: Any) -> None:
        offered = {
            "protocol": ["TCP"],
            "type": ["TCP"],
            "lb_algorithm": ["SOURCE_IP", "SOURCE_IP_PORT"],
            "allowed_cidrs": [],
            "monitor_port": [],
        }
        for field, values in offered.items():
            value = getattr(resources[-1], field, None)
            if value and value not in values:
                raise exceptions.UnsupportedOptionError(user_fault_string=f"no {field} {value}")


def replace_providers() -> None:
    driver_factory.get_driver = lambda name: Ovn() if name == "ovn" else Amphora()


def shell(script: str, text: str = "") -> None:
    subprocess.run(["sh", "-ec", script], input=text, text=True, check=True)


def live(resources: list[Any]) -> list[Any]:
    return [one for one in resources if one and one.enabled and one.provisioning_status != "PENDING_DELETE"]


def served(balancer: Any) -> list[tuple[Any, Any]]:
    """Returns each listener with its pool."""
    return [(one, pool) for own in live([balancer]) for one in live(own.listeners) for pool in live([one.default_pool])]


class Translator:
    """The data path of `ovn`."""

    def __init__(self, balancer: Any) -> None:
        self.name = "lab-lb-" + balancer.id[:8]
        self.applied = ""
        self.checks: dict[str, tuple[float, int]] = {}
        self.once_disabled: set[str] = set()
        self.neutron, network = utils.get_network_driver().network_proxy, balancer.vip.network_id
        self.port = self.neutron.create_port(
            name=f"ovn-lb-hm-{balancer.vip.subnet_id}", network_id=network, project_id=balancer.project_id
        )
        self.source, self.bridge = self.port.fixed_ips[0]["ip_address"], "br" + network[:11]

    def is_up(self, member: Any, monitor: Any) -> bool:
        due, failures = self.checks.get(member.id, (0.0, 0))
        if monitor and time.monotonic() > due:
            shell(f"ip address replace {self.source}/32 dev {self.bridge}")
            try:
                target = (member.ip_address, member.protocol_port)
                socket.create_connection(target, monitor.timeout, (self.source, 0)).close()
                failures = 0
            except OSError:
                failures += 1
            self.checks[member.id] = (time.monotonic() + monitor.delay, failures)
        return not monitor or failures < monitor.fall_threshold

    def apply(self, balancer: Any, floating: list[str]) -> set[str]:
        """Returns the ids of the members that get connections."""
        requests, replies, used = "", "", set()
        for listener, pool in served(balancer):
            self.once_disabled |= {one.id for one in pool.members if not one.enabled}
            listed = [one for one in live(pool.members) if one.id not in self.once_disabled]
            up = {one.ip_address: one.id for one in listed if self.is_up(one, pool.health_monitor)}
            choices = ", ".join(f"{number}: {address}" for number, address in enumerate(sorted(up)))
            backends = ", ".join(sorted(one.ip_address for one in listed))
            used |= set(up.values())
            for address in floating if up else ():
                requests += f"ip daddr {address} tcp dport {listener.protocol_port} "
                requests += f"dnat to jhash ip saddr . tcp sport mod {len(up)} map {{ {choices} }}\n"
                replies += f"ct direction reply ct original ip daddr {address} tcp sport {listener.protocol_port} "
                replies += f"ip saddr != {{ {backends} }} drop\n"
        chains = f"chain lb {{ type nat hook prerouting priority -100\n{requests}}}\n"
        chains += f"chain back {{ type filter hook forward priority 0\n{replies}}}\n"
        if chains != self.applied:
            self.load(f"table ip {self.name} {{ {chains}}}\n")
            self.applied = chains
        return used

    def load(self, table: str) -> None:
        shell("nft -f -", f"table ip {self.name}\ndelete table ip {self.name}\n{table}")

    def remove(self) -> None:
        self.load("")
        self.neutron.delete_port(self.port)
        shell(f"ip address flush to {self.source}/32")


class Proxy:
    """The data path of `amphora`. The lab's namespace is its router."""

    def __init__(self, balancer: Any) -> None:
        name = self.name = "lab-lb-" + balancer.id[:8]
        self.applied = ""
        self.processes: list[subprocess.Popen[bytes]] = []
        self.socket = f"/run/{name}.sock"
        subnet = utils.get_network_driver().get_subnet(balancer.vip.subnet_id)
        network = ipaddress.ip_network(subnet.cidr)
        self.own = next(str(one) for one in (network[-2], network[-3]) if str(one) != balancer.vip.ip_address)
        shell(f"""ip netns add {name}
            ip link add {name} up type veth peer name eth0 netns {name}
            ip address add {subnet.gateway_ip}/{network.prefixlen} dev {name}
            ip -n {name} address add {self.own}/{network.prefixlen} dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} route add default via {subnet.gateway_ip}""")

    def configuration(self, balancer: Any) -> str:
        text = f"global\nstats socket {self.socket} level admin expose-fd listeners\nmaxconn 500\n"
        text += "defaults\nretries 3\noption redispatch\ntimeout connect 5s\n"
        for listener, pool in served(balancer):
            text += f"listen {pool.id}\nbind :{listener.protocol_port}\nbalance roundrobin\n"
            text += f"timeout client {listener.timeout_client_data}\ntimeout server {listener.timeout_member_data}\n"
            if clients := " ".join(sorted(one.cidr for one in listener.allowed_cidrs)):
                text += f"tcp-request connection reject unless {{ src {clients} }}\n"
            options = " send-proxy" if pool.protocol == "PROXY" else ""
            for monitor in live([pool.health_monitor]):
                text += f"timeout check {monitor.timeout}s\n"
                options += f" check inter {monitor.delay}s fall {monitor.fall_threshold} rise {monitor.rise_threshold}"
            for member in sorted(live(pool.members), key=lambda one: one.id):
                text += f"server {member.id} {member.ip_address}:{member.protocol_port}{options}\n"
        return text

    def apply(self, balancer: Any, floating: list[str]) -> set[str]:
        """Returns the ids of the members that get connections."""
        for address in floating:
            shell(f"ip -n {self.name} address replace {address} dev eth0; ip route replace {address} via {self.own}")
        text, file = self.configuration(balancer), STATE / f"configuration/{self.name}.cfg"
        if text != self.applied and (balancer.provisioning_status != "ACTIVE" or not self.processes):
            file.write_text(text)
            former = ["-x", self.socket, "-sf", str(self.processes[-1].pid)] if self.processes else []
            command = ["nsenter", f"--net=/run/netns/{self.name}", "haproxy", "-db", "-f", str(file), *former]
            self.processes.append(subprocess.Popen(command))
            with (STATE / "pids").open("a") as pids:
                print("haproxy", self.processes[-1].pid, file=pids)
            self.applied = text
        if f"Pid: {self.processes[-1].pid}\n" not in self.ask("show info"):
            raise ConnectionError("HAProxy is starting")
        rows = [row.split(",") for row in self.ask("show stat").splitlines() if row]
        return {row[1] for row in rows if row[17].startswith(("UP", "no check"))}

    def ask(self, command: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.socket)
            connection.sendall(command.encode() + b"\n")
            return connection.makefile().read()

    def remove(self) -> None:
        for process in self.processes:
            process.send_signal(signal.SIGKILL)
            process.wait()
        shell(f"ip link delete {self.name}; ip netns delete {self.name}; rm -f {self.socket}")


def fail(balancer: Any) -> bool:
    """Ends the pending change of a member without applying it, if the switch says so."""
    switches = STATE / "switches"
    members = [one for pool in balancer.pools for one in pool.members if one.provisioning_status == "PENDING_UPDATE"]
    if not (members and switches.exists() and "failing-members" in switches.read_text()):
        return False
    status = {
        kind: [{"id": one.id, "provisioning_status": state} for one in resources]
        for kind, resources, state in (
            ("members", members, "ERROR"),
            ("listeners", balancer.listeners, "ERROR"),
            ("pools", balancer.pools, "ACTIVE"),
            ("loadbalancers", [balancer], "ACTIVE"),
        )
    }
    print(driver_updater.DriverUpdater().update_loadbalancer_status(status), flush=True)
    return True


def complete(balancer: Any, path: Proxy | Translator) -> None:
    """Applies the state of the database, and ends the pending change."""
    leaves, operating = balancer.provisioning_status == "PENDING_DELETE", "OFFLINE"
    health = []
    if leaves:
        path.remove()
    else:
        floating = [file.name.rsplit("-", 1)[1] for file in STATE.glob(f"floating-ips/{balancer.vip.port_id}-*")]
        used = path.apply(balancer, floating)
        if balancer.enabled:
            answers = all(any(one.id in used for one in pool.members) for _, pool in served(balancer))
            operating = "ONLINE" if answers else "ERROR"
        for member in (one for pool in balancer.pools for one in pool.members):
            state = "OFFLINE" if not member.enabled else "ONLINE" if member.id in used else "ERROR"
            if state != member.operating_status:
                health.append({"id": member.id, "operating_status": state})

    def ended(resources: list[Any], with_parent: bool) -> list[dict[str, str]]:
        return [
            {"id": one.id, "provisioning_status": "DELETED" if with_parent or "DELETE" in state else "ACTIVE"}
            for one in resources
            if one and ((state := one.provisioning_status).startswith("PENDING") or with_parent)
        ]

    status = {
        "loadbalancers": [{"id": balancer.id, "operating_status": operating}, *ended([balancer], leaves)],
        "listeners": ended(balancer.listeners, leaves),
        "pools": ended(balancer.pools, leaves),
        "members": health[:],
    }
    for pool in balancer.pools:
        goes = leaves or pool.provisioning_status == "PENDING_DELETE"
        status["members"].extend(ended(pool.members, goes))
        status.setdefault("healthmonitors", []).extend(ended([pool.health_monitor], goes))
    if balancer.provisioning_status != "ACTIVE" or balancer.operating_status != operating or health:
        print(driver_updater.DriverUpdater().update_loadbalancer_status(status), flush=True)


def work() -> None:
    """Runs forever. It first removes what a former process has left."""
    for file in Path("/run/netns").glob("lab-lb-*"):
        shell(f"ip link delete {file.name} || true; ip netns delete {file.name}")
    shell("nft list tables | sed -n '/ lab-lb-/s/^/delete /p' | nft -f -")
    paths: dict[str, Proxy | Translator] = {}
    while True:
        time.sleep(0.5)
        try:
            with database.session().begin() as session:
                balancers, _ = repositories.LoadBalancerRepository().get_all(session, show_deleted=False)
            for balancer in balancers:
                if balancer.id not in paths:
                    paths[balancer.id] = Translator(balancer) if balancer.provider == "ovn" else Proxy(balancer)
                if not fail(balancer):
                    complete(balancer, paths[balancer.id])
        except Exception:  # noqa: BLE001
            traceback.print_exc()
