"""zone.py URL ACCOUNT FILE writes the zone of the Kubernetes node at URL to FILE, as a line of rabbitmq.conf."""
import json, pathlib, ssl, sys, urllib.request

url, account, file = sys.argv[1:]
request = urllib.request.Request(url, headers={"Authorization": "Bearer " + pathlib.Path(account, "token").read_text()})
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(pathlib.Path(account, "ca.crt"))
node = json.load(urllib.request.urlopen(request, context=context, timeout=30))
zone = node["metadata"].get("labels", {}).get("topology.kubernetes.io/zone")
pathlib.Path(file).write_text(f"node_tags.zone = {zone}\n" if zone else "")
