"""Usage: envoy_endpoints.py SERVERS ENDPOINTS

Converts the servers that a pool has listed for nginx into the endpoints of Envoy's service `pool`.
"""
import json
import pathlib
import re
import sys

servers, endpoints = map(pathlib.Path, sys.argv[1:])
addresses = [
    {"socket_address": {"address": host, "port_value": int(port)}}
    for host, port, options in re.findall(r"^server (\S+):(\d+)(.*);", servers.read_text(), re.M)
    if "down" not in options
]
assignment = {
    "@type": "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
    "cluster_name": "pool",
    "endpoints": [{"lb_endpoints": [{"endpoint": {"address": each}} for each in addresses]}],
}
new = endpoints.with_suffix(".new")
new.write_text(json.dumps({"resources": [assignment]}))
new.rename(endpoints)  # Envoy notices only a file that is moved into place.
