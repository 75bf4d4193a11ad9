"""Runs Designate's API and its central service. A thread stands in for its worker and its name servers."""
import sys
import threading
import time
from typing import Any

import designate.cmd  # noqa: F401 (selects threads)
from designate import context, objects
from designate.api import wsgi
from designate.central import rpcapi, service


def administrator() -> Any:
    return context.DesignateContext.get_admin_context(all_tenants=True, edit_managed_records=True)


def confirm_changes(central: Any) -> None:
    """Reports each pending change as served, after a moment."""
    while True:
        time.sleep(1)
        for zone in central.find_zones(administrator()):
            serial = central.increment_zone_serial(administrator(), zone) if zone.increment_serial else zone.serial
            if zone.increment_serial or zone.status == 'PENDING':
                central.update_status(administrator(), zone.id, 'SUCCESS', serial)


def start(configuration: str) -> Any:
    """Returns the WSGI application."""
    wsgi.CONFIG_FILES = [f'{sys.prefix}/etc/designate/api-paste.ini', configuration]
    application = wsgi.init_application()
    service.Service().start()
    central = rpcapi.CentralAPI()
    pool = central.find_pool(administrator(), {'name': 'default'})
    pool.ns_records = objects.PoolNsRecordList.from_list([{'hostname': 'ns.lab.test.', 'priority': 1}])
    central.update_pool(administrator(), pool)
    threading.Thread(target=confirm_changes, args=[central], daemon=True).start()
    return application
