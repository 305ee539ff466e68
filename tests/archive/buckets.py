"""Archives in a real S3 server: its names, its permissions, temporary credentials, and the number of requests."""

import os
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from tests.lab import wait_for

from . import mishaps
from .minio import BUCKET, Minio
from .rig import LIMIT_S, Rig

CHAINS = int(os.environ.get("CHAINS", "24000"))
WITHOUT_KEYS = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}


def in_minio(case: Callable[[Rig], None]) -> Callable[[Rig], None]:
    def run(rig: Rig) -> None:
        rig.use_minio()
        case(rig)

    run.__name__ = f"{case.__name__}_in_minio"
    return run


def variables(session: dict[str, str]) -> dict[str, str]:
    names = {"AccessKeyId": "AWS_ACCESS_KEY_ID", "SecretAccessKey": "AWS_SECRET_ACCESS_KEY", "SessionToken": "AWS_SESSION_TOKEN"}
    return {names[field]: value for field, value in session.items()}


def emptied_bucket(rig: Rig) -> None:
    """The archiver may only write and list. The location never has a backup."""
    minio, node = rig.use_minio(), rig.start(1)[0]
    archiver = rig.follow(**variables(minio.session("s3:PutObject", "s3:ListBucket", "s3:DeleteObject")))
    minio.empty()
    with rig.transferring(node):
        rig.await_output(archiver, "have disappeared")
        rig.await_output(archiver, "the base is complete", 2)
    rig.stop(archiver)
    assert rig.transfers_in(rig.location) == set(rig.acknowledged) and "is intact" in rig.quartet("backup", rig.location, "--verify")


def forbidden_writes(rig: Rig) -> None:
    minio = rig.use_minio()
    rig.start(1)
    rig.await_failure(rig.spawn(**variables(minio.session("s3:ListBucket", "s3:GetObject"))), "AccessDenied")


def expired_token(rig: Rig) -> None:
    """An outage ends no archiver, and an expired token in the environment does."""
    minio, node = rig.use_minio(), rig.start(1)[0]
    archiver = rig.follow()
    minio.error = 503, "ServiceUnavailable"
    with rig.transferring(node):
        known = rig.await_transfers()
    wait_for("the warning", lambda: "archive_behind" in rig.doctor(node), 180 + LIMIT_S, pause_s=2)
    assert "wait in TMPDIR" in archiver.running().log.read_text()
    minio.error = None
    rig.await_output(archiver, "advances again")
    rig.await_archived(node)
    assert len(rig.ranges()) == 1 and known <= rig.transfers_in(rig.location)
    minio.error = 400, "ExpiredToken"
    node.run(("SET", "after", 2))
    rig.await_failure(archiver, "ExpiredToken")


def renewed_credentials(rig: Rig) -> None:
    minio, node = rig.use_minio(), rig.start(1)[0]
    file, token = rig.directory / "credentials", rig.directory / "token"

    def renew(*actions: str) -> None:
        file.write_text("[default]\n" + "".join(f"{name.lower()} = {value}\n" for name, value in variables(minio.session(*actions)).items()))

    renew("s3:*")
    archiver = rig.follow(**WITHOUT_KEYS, AWS_SHARED_CREDENTIALS_FILE=str(file))
    renew("s3:ListBucket")
    with rig.transferring(node):
        rig.await_output(archiver, "AccessDenied")
    renew("s3:*")
    rig.await_output(archiver, "advances again")
    rig.stop(archiver)
    assert len(rig.ranges()) == 1 and rig.transfers_in(rig.location) == set(rig.acknowledged)

    tokens: list[str] = []
    issuer = minio.issuer(tokens)
    web_identity = {"AWS_ENDPOINT_URL_STS": issuer, "AWS_WEB_IDENTITY_TOKEN_FILE": str(token), "AWS_ROLE_ARN": "arn:aws:iam::1:role/archiver"}
    container = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": issuer, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(token)}
    for role in (web_identity, container):
        token.write_text("first")
        archiver = rig.follow(**WITHOUT_KEYS, **role)
        token.write_text("second")
        with rig.transferring(node):
            wait_for("a renewal", lambda: tokens[-1].endswith("second"), LIMIT_S)
        rig.stop(archiver)
        assert "warning" not in archiver.log.read_text() and rig.transfers_in(rig.location) == set(rig.acknowledged)


def count_requests(minio: Minio, what: str, cluster: str) -> None:
    """Checks the requests since the last call, apart from the pages of the chains' names and from the objects concerned."""
    requests, minio.requests = minio.requests, []
    pages = sum(bool(re.search(f"prefix=[^&]*{cluster}(%2F|/)(&|$)", target)) for _, target in requests)
    objects = sum(method != "GET" or bool(re.search(r"\.q[as]\?", target)) for method, target in requests)
    print(f"{what}: {pages} pages of names, {objects} requests for objects, and {len(requests) - pages - objects} others", flush=True)
    assert len(requests) - pages - objects < 100 and pages <= 3 * (CHAINS // 1_000 + 1)


def many_chains(rig: Rig) -> None:
    """The chains of a busy week precede a real one. Only the oldest have a base, and the others one object."""
    minio, node = rig.use_minio(), rig.start(1)[0]
    cluster, archiver = mishaps.cluster_of(node), rig.follow()
    with rig.transferring(node):
        known = rig.await_transfers()
    rig.stop(archiver)
    [(_, moment)] = rig.ranges()
    base = {Path(key).name: minio.request("GET", f"/{BUCKET}/{key}")[2] for key in minio.keys() if not key.endswith(".qa")}
    entries = next(minio.request("GET", f"/{BUCKET}/{key}")[2] for key in minio.keys() if key.endswith(".qa"))
    week_ago = time.time() - 7 * mishaps.DAY_S

    def add_chain(number: int) -> None:
        begun = week_ago - 3_600 + 25 * number if number < 10 else week_ago + 3_600 + 24 * number
        directory = f"shop/archive/{cluster}/{datetime.fromtimestamp(begun, UTC):%Y-%m-%dT%H-%M-%S}.000Z-00000000"
        minio.put(f"{directory}/entries-00000001-{int(begun + 24) * 1_000 << 16}.qa", entries if number < 10 else b"")
        for name, content in base.items() if number < 10 else ():
            dated = re.sub(rb'"at": \d+', f'"at": {int(begun) * 1_000 << 16}'.encode(), content)
            minio.put(f"{directory}/{name}", re.sub(rb',\s*"checksum": "\w+"\s*}$', b"}", dated))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(add_chain, range(CHAINS)))
    minio.requests, minio.delay_s, minio.most_downloads = [], 0.5, 0
    assert known <= rig.transfers_in(rig.location, "--time", moment) and minio.most_downloads > 1
    count_requests(minio, f"restore --time with up to {minio.most_downloads} downloads at once", cluster)
    minio.delay_s = 0
    archiver = rig.follow("--keep-for", "7d")
    rig.await_output(archiver, "which is not needed", 9)
    wait_for("the end of the pass", lambda: any(re.search("prefix=shop(%2F|/)archive(%2F|/)(&|$)", target) for _, target in minio.requests), LIMIT_S)
    rig.stop(archiver)
    count_requests(minio, "an archiver's start, base, retention and stop", cluster)
    assert archiver.log.read_text().count("removed") == 9


CASES = (
    emptied_bucket, forbidden_writes, expired_token, renewed_credentials, many_chains,
    *map(in_minio, (mishaps.empty_successor, mishaps.restored_cluster, mishaps.previous_release)),
)
