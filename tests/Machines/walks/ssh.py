"""The launch tool with -on ssh, on the three machines that docs/launch-tool.md names."""

from pathlib import Path

from machines import unplugged, without_ssh
from terminal import block, expect, launch_tool, on, run, run_soon
from walks import await_voters, is_of_next_release, make_next_release, step

HOME = "~deploy/chorus-launch"
SERVERS = "$(Client cluster client-url)"
ALPHA, BETA, GAMMA = range(3)


def tool(words, says="", code=0):
    return run(f"Client cluster {words}", says, code)


def processes(world):
    """The machine and the process id of each server."""
    return {
        Path(path).stem: (number, int(content.split()[0]))
        for number, machine in enumerate(world.machines)
        for path, content in machine.files("home/deploy/chorus-launch/*.pid").items()
    }


def command_of(world, server):
    number, process = processes(world)[server]
    return on(number, f"tr '\\0' ' ' </proc/{process}/cmdline")


def upgrade_restarts_all(world, words=""):
    before = processes(world)
    tool(f"upgrade {words} >said")
    expect(not before.items() & processes(world).items(), "every server was restarted")


def start_over(*hosts):
    run("rm -rf data && unset CHORUS_KEYRING")
    for number in (ALPHA, BETA, GAMMA):
        on(number, f"rm -rf {HOME} ~deploy/.local")
    Path("hosts.txt").write_text("".join(f"{host}\n" for host in hosts))


@step
def start_the_machines(world):
    """Each gets a second name and address. With those, gamma has sshd only at the port 2222."""
    for number, name in enumerate(["alpha.example.org", "beta", "gamma"]):
        run(f"ip -n host{number} address add 10.0.0.{5 + number}/24 dev eth0")
        run(f"echo '10.0.0.{5 + number} {name}' >>hosts")
        world.machines[number].write("etc/ssh/sshd_config.d/busy.conf", "SetEnv CHORUS_ELECTION=2000\n")
    ports = "ListenAddress 10.0.0.12:22\nListenAddress 10.0.0.7:2222\n"
    world.machines[GAMMA].write("etc/ssh/sshd_config.d/ports.conf", ports)
    run("echo 'User deploy' >>ssh_config")
    world.start_machines(3)


@step
def failed_boots(_):
    hosts = block("docs/launch-tool.md", "alpha.example.org")
    Path("hosts.txt").write_text(hosts.replace("gamma:2222", "gamma"))
    tool("boot 3 -on ssh:hosts.txt", "cannot reach ssh://gamma", code=1)
    Path("hosts.txt").write_text(hosts)
    tool("boot 3 -on ssh:hosts.txt -loggers 1 -- -snapshto 4G", "unknown flag", code=1)
    launch_tool("boot 3 -on ssh")
    on(BETA, f"cd {HOME}/keys && echo *_secret", prints="node1.key_secret server.key_secret")


@step
def upgrades_under_load(world):
    def look():
        return processes(world), Path("data/launch/plan").read_text(), on(ALPHA, f"readlink {HOME}/current")

    def count_logins():
        return int(on(ALPHA, "journalctl --sync && journalctl -u ssh | grep -c 'Accepted .* for deploy'"))

    make_next_release()
    run(f"begin_counting {SERVERS}")
    before = look()
    tool("upgrade -programs next/bin -- -snapshto 4G", "unknown flag", code=1)
    expect(look() == before, "a refused upgrade has no effects")
    tool("upgrade -programs nowhere", "is not in", code=1)

    logins = count_logins()
    upgrade_restarts_all(world, "--")
    expect(count_logins() == logins + 1, "an upgrade logs in once")
    run("leader_was_last said")

    launch_tool("upgrade -programs")
    run("end_counting")
    for node in ("node0", "node1", "node2"):
        expect(command_of(world, node).endswith("-snapshot=4G"), f"{node} has the new flag")
        expect(is_of_next_release(*processes(world)[node]), f"{node} runs the new program")
    on(ALPHA, f"ls {HOME}/programs | wc -l", prints="1")


@step
def keys_are_trusted_and_revoked(world):
    before = processes(world)
    run("Client keys new alice -role client && Client cluster boot 3")
    run(f"Client get greeting -as alice -servers {SERVERS}")
    run("rm data/launch/keys/trusted/alice.key && Client cluster boot 3")
    run_soon(f"! Client get greeting -as alice -servers {SERVERS} -timeout 2", seconds=30)

    tool("admit bob -role reader")
    run("cp -a data/launch stale && Client access revoke bob && Client cluster push")
    tool("push -dir stale", "out of date", code=1)
    tool("upgrade -dir stale", "out of date", code=1)
    expect(processes(world) == before, "no server was restarted")


@step
def node_comes_goes_and_returns(_):
    tool("launch 3")
    await_voters(4, f"-servers {SERVERS}")
    tool("remove 3")
    expect("node3" not in run(f"Client members list -servers {SERVERS}").output, "node3 has left")
    tool("launch 3")
    await_voters(4, f"-servers {SERVERS}")


@step
def members_change_without_the_tool(world):
    run(f"Client members remove log0 -servers {SERVERS}")
    tool("kill log0")
    tool("boot 4", "log0 is not a member")
    expect("log0" not in run(f"Client members list -servers {SERVERS}").output, "boot leaves the Logger out")
    tool("launch log0")
    expect("-nice=5" in command_of(world, "log0"), "the Logger returns with its flag")

    run("Client access new own -role observer && Client cluster push && cp -a data/launch/keys own-keys")
    run("Logger -id own -raft 10.0.0.254:12500 -join 10.0.0.5:13000 -keyring own-keys -logfolder own &")
    run_soon("is_recorded g0 2")
    tool("admit carol -role reader", "own has other grants", code=1)
    run("kill $!")


@step
def lost_machine(world):
    before = processes(world)
    with unplugged(world.machines[BETA]):
        run("Client cluster list >said; grep 'node1.*unreachable' said")
        tool("upgrade", "cannot reach deploy@beta", code=1)
        expect(processes(world) == before, "upgrade stops no server while a machine is lost")
        tool("kill 1", "node1 may still run", code=1)
        tool("shutdown", "node1 may still run", code=1)
    tool("shutdown")
    run("Client cluster list >said; grep -c 'not running' said", prints="5")
    tool("boot 4")
    run(f"Client get greeting -servers {SERVERS}", prints="hello")
    tool("shutdown")


@step
def volume_is_missing_and_then_empty(_):
    mount = f"mount --bind /srv/volume {HOME}"
    run("echo beta >hosts.txt && export CHORUS_KEYRING=single/keys")
    on(BETA, f"install -d -o deploy -g deploy /srv/volume && {mount}")
    tool("boot 1 -on ssh:hosts.txt -dir single")
    run("Client set greeting kept -servers beta:11000")
    tool("shutdown -dir single")
    on(BETA, f"umount {HOME}")
    tool("boot 1 -dir single", "had its data on " + on(BETA, f"echo {HOME}"), code=1)

    on(BETA, mount)
    tool("boot 1 -dir single")
    run("Client get greeting -servers beta:11000", prints="kept")
    tool("shutdown -dir single")
    on(BETA, "rm -r /srv/volume/node0")
    tool("boot 1 -dir single", "found a new, empty cluster")
    tool("shutdown -dir single")
    on(BETA, f"umount {HOME}")


@step
def only_ssh_fails_without_encryption(world):
    boot = "boot 1 -on ssh:hosts.txt -loggers 1 -- -insecure"
    start_over("btea 10.0.0.6")
    tool(boot, "cannot reach btea", code=1)
    Path("hosts.txt").write_text("deploy@beta 10.0.0.6 # corrected\r\n")
    tool(f"{boot} -snapshto 4G", "unknown flag", code=1)
    tool(boot)
    world.machines[BETA].login = "deploy@beta"
    with without_ssh([world.machines[BETA]]):
        run("Client cluster list >said; grep 'node0.*unreachable' said")
        tool("shutdown", code=1)
    tool("shutdown")
    on(BETA, "ss -Hltn sport 11000", prints="")


@step
def groups(world):
    start_over("alpha.example.org", "beta")
    run("export CHORUS_KEYRING=data/launch/keys")
    tool("boot 1 -groups 2 -on ssh:hosts.txt -loggers 1")
    on(BETA, f"test -d {HOME}/log0")
    run(f"write_keys {SERVERS}")

    # The third group gets a machine of its own, first at a wrong address.
    run("echo 'ssh://gamma:2222 10.0.0.77' >more.txt")
    tool("add-group -hosts more.txt", "g2-node0 has ended", code=1)
    run("echo ssh://gamma:2222 >more.txt")
    run("begin_counting $(Client cluster client-url -group g1)")
    tool("add-group -hosts more.txt")
    on(GAMMA, f"test -d {HOME}/g2-node0")
    run("groups_share_keys 3")
    run_soon("is_recorded g2 1")

    upgrade_restarts_all(world)
    run("end_counting")
    run("keys_are_kept $(Client cluster client-url -group g2)")
    tool("shutdown")


@step
def restore_from_a_bucket(_):
    boot = "boot 3 -on ssh:hosts.txt -loggers 1 -from s3://chorus/shop -wait 200 -- -bucket-insecure"
    start_over("alpha.example.org", "beta")
    run("make_backup -bucket-keep 30d")
    tool(boot, "there is no key", code=1)
    profile = "[default]\naws_access_key_id = $AWS_ACCESS_KEY_ID\naws_secret_access_key = $AWS_SECRET_ACCESS_KEY\n"
    profile += "region = $AWS_REGION\nendpoint_url = $AWS_ENDPOINT_URL"
    for host in ("alpha.example.org", "beta"):
        run(f'echo "{profile}" | ssh {host} "mkdir .aws && cat >.aws/config"')
    tool(boot)
    run(f"CHORUS_KEYRING=data/launch/keys is_restored {SERVERS}")
