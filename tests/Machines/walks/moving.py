"""The steps of "Move a team to its own cluster" in docs/sharding.md. The worker needs the .NET SDK, and a build."""

import functools
import re
from pathlib import Path

from terminal import ROOT, block, commands_of, follow, new_volume, on, run, run_soon
from walks import step

PAGE = "docs/sharding.md"
SECRET = "salary-of-another-team"
LIBRARIES = ROOT / "Client/bin/Release/net11.0"
PROJECT = f"""<Project Sdk="Microsoft.NET.Sdk.Web">
  <PropertyGroup><TargetFramework>net11.0</TargetFramework><ImplicitUsings>enable</ImplicitUsings></PropertyGroup>
  <ItemGroup><Reference Include="{LIBRARIES}/Chorus.*.dll;{LIBRARIES}/Google.Protobuf.dll" /></ItemGroup>
</Project>
"""
# The second order becomes a dead letter in the old cluster.
PACKER = """sh -c 'read -r order; [ "$order:$0" != 2:shop-keys ] || exit 65; echo "$order" >>packed'"""

sharding = functools.partial(follow, PAGE)


def build_worker():
    """That of the README, with the team's prefix and keyring."""
    program = re.sub(r'"(orders|bills|served)', r'"shop.\1', block("README.md", "AddChorusConsumer"))
    program = re.sub(r'"127.0.0.1:11000[^"]*"', "ChorusClientOptions.FromKeyring(args[0])", program)
    Path("kitchen").mkdir()
    Path("kitchen/Program.cs").write_text(program)
    Path("kitchen/kitchen.csproj").write_text(PROJECT)
    run("dotnet build kitchen -o worker -v quiet -p:UseAppHost=false --disable-build-servers")


def serve(keyring, count):
    """The team's programs handle the orders up to that number, and stop."""
    run(f"dotnet worker/kitchen.dll {keyring} &")
    run_soon(f"Client subscribe shop.bills -keyring {keyring} -stop-at-end | wc -l", prints=str(count))
    run("kill $! && wait $!")
    work = f"Client work shop.orders -consumer packers -keyring {keyring} -stop-at-end -- {PACKER} {keyring}"
    run(work, code=1 if keyring == "shop-keys" else 0)
    group = "-G shop.audit -X auto.offset.reset=earliest -e -q shop.orders"
    run(f"(cd {keyring} && timeout 120 kcat -F librdkafka.properties {group}) >>audited")


@step
def cluster_of_two_teams(world):
    build_worker()
    world.start_machines(4)
    new_volume(1, "/var/lib/chorus/node1")
    run("echo host3 >hosts.txt")
    run("Client cluster boot 1 -on systemd:hosts.txt -dir prod -loggers 1 -kafka 9092 -- -history")
    run("Client cluster admit shop -dir prod -role writer -prefix shop. -out shop-keys")

    run("export CHORUS_KEYRING=prod/keys")
    run(f"seq -f 'set pay.{SECRET}/%.0f {SECRET}' 300 | Client repl && Client set -hex ff0a20 00")
    run(f"Client publish pay.runs {SECRET} -after 9h")
    run("Client topic create pay.table -compact -compact-within 1s")
    run(f"seq -f {SECRET}:%.0f 9 | Client publish pay.table -key-separator :")
    run(f"seq -f '{SECRET} %.0f' 30000 >large && Client publish pay.large -file large")
    run("Client set 'shop.with space' kept")
    run("printf 'catalogue %s,' {1..40000} >catalogue && Client publish shop.large -file catalogue")
    run("seq 5 | Client publish shop.orders")
    run("unset CHORUS_KEYRING")

    serve("shop-keys", 5)
    run("seq 6 9 | Client publish shop.orders -keyring shop-keys")
    for delay in ("10s", "120s", "9h"):
        run(f"Client publish shop.reminders {delay} -after {delay} -keyring shop-keys")


@step
def move(_):
    Path("shop-hosts.txt").write_text("host0\nhost1\nhost2\n")
    for pattern in ("access revoke", "prefixes=", "<other-topics", "boot 3"):
        sharding(pattern)
    # A timer that fired between the two halves of the comparison would be a difference.
    for cluster in ("prod", "shop"):
        run(f"timeout 180 Client subscribe shop.reminders -keyring {cluster}/keys -from start -count 2")
    sharding("diff")
    run("offsets shop", '["shop.orders","kitchen",[5]]')
    run("Client publish shop.orders late -keyring prod/keys")
    *_, comparison = commands_of(PAGE, "diff")
    run(comparison, code=1)

    run("seq 10 12 | Client publish shop.orders -keyring new-shop-keys")
    run("Client consumer replay shop.orders packers -alone -keyring new-shop-keys")
    serve("new-shop-keys", 12)
    sharding("rm -r")


@step
def new_cluster_has_only_the_team(_):
    orders = run("seq 12").output
    run("export CHORUS_KEYRING=new-shop-keys")
    run("Client subscribe shop.bills -stop-at-end", prints=orders)
    run("Client ls shop.served/ | wc -l", prints="12")
    run("sort -n packed", prints=orders)
    run("cat audited", prints=orders)
    run("Client subscribe shop.large -stop-at-end", prints=Path("catalogue").read_text())
    run("Client subscribe shop.reminders -stop-at-end", prints="10s\n120s")
    run("Client timer list shop.reminders -o json | wc -l", prints="1")

    # The search finds the text where it belongs.
    on(3, f"grep -rq {SECRET} /var/lib")
    for number in range(3):
        on(number, "grep -rq catalogue /var/lib/chorus")
        on(number, f"grep -rl {SECRET} /var/lib /opt", code=1)
    run(f"grep -rl {SECRET} shop", code=1)


@step
def old_cluster_has_only_the_others(_):
    run("Client ls -hex -keyring prod/keys | wc -l", prints="301")
    run("Client topic list -keyring prod/keys -o json | jq -r .topic", prints="pay.large\npay.runs\npay.table")
