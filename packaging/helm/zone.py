"""zone.py URL ACCOUNT FROM TO copies a settings file in JSON, and adds the zone of the Kubernetes node at URL."""
import json, pathlib, ssl, sys, urllib.request

url, account, source, target = sys.argv[1:]
request = urllib.request.Request(url, headers={"Authorization": "Bearer " + pathlib.Path(account, "token").read_text()})
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(pathlib.Path(account, "ca.crt"))
node = json.load(urllib.request.urlopen(request, context=context, timeout=30))
zone = node["metadata"].get("labels", {}).get("topology.kubernetes.io/zone")
settings = json.loads(pathlib.Path(source).read_bytes())
if zone:
    settings.setdefault("node-tags", json.dumps({"zone": zone}))
pathlib.Path(target).write_text(json.dumps(settings, indent=2, ensure_ascii=False), encoding="utf-8")
