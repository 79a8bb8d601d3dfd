"""Runs Chroma's server, adds vectors to a collection, and reads them back."""
import http.client, json, os, sys, time

API = "/api/v2/tenants/default_tenant/databases/default_database/collections"


def event(**fields):
    print(json.dumps(fields), flush=True)


def serve():
    import chromadb_rust_bindings

    chromadb_rust_bindings.cli("chroma run --path /data --host 0.0.0.0".split())


def post(path, **body):
    link = http.client.HTTPConnection("db", 8000, timeout=2)
    link.request("POST", API + path, json.dumps(body), {"Content-Type": "application/json"})
    response = link.getresponse()
    if response.status >= 300:
        raise OSError(response.read().decode())
    return json.load(response)


def create():
    collection = post("", name="values", configuration={"hnsw": {"sync_threshold": 5}})
    open("/tmp/id", "w").write(collection["id"])
    time.sleep(40)  # The collection becomes durable.


def add():
    first = 100 * int(os.getenv("STEADFAST_INCARNATION", 1))
    for value in range(first, first + 30):
        event(type="invoke", op="add", value=value)
        try:
            post(f"/{open('/tmp/id').read()}/add", ids=[str(value)], embeddings=[[value, 1]])
            event(type="ok")
        except (OSError, http.client.HTTPException) as error:
            event(type="info", error=str(error))
        time.sleep(0.3)


def read():
    event(type="invoke", op="read")
    found = post(f"/{open('/tmp/id').read()}/get", include=["embeddings"])
    event(type="ok", value=[int(vector[0]) for vector in found["embeddings"]])


{"serve": serve, "create": create, "add": add, "read": read}[sys.argv[1]]()
