using Chorus.Client.Cluster;
using Chorus.Common.Hosting;

namespace Chorus.Tests.ClientProgram;

/// <summary>What the launch tool decides for systemd. The walks in tests/Machines run the servers.</summary>
public sealed class ServicePlanTests
{
    private static readonly ServerProcess Logger = new(IsLogger: true, 0);

    internal static BootRequest Request { get; } = new(3)
    {
        On = "systemd:hosts",
        Hosts = [new("root@a", "a"), new("b", "b"), new("c", "10.0.0.3")],
        Loggers = 1,
        Kafka = 9092,
    };

    [Fact]
    public void A_logger_gets_every_origin()
    {
        string[] flags = ["-http-origin", "http://a:1", "-history", "--http-origin=https://b"];
        ClusterPlan plan = new BootRequest(1) { Loggers = 1, Flags = flags }.NewPlan();

        Assert.Equal(
            ["-http-origin=http://a:1", "-http-origin=https://b"], ServerFlags.SharedBy(plan, plan.Loggers.Single()));
    }

    [Fact]
    public void A_service_listens_everywhere_only_if_its_address_is_a_name()
    {
        Assert.Contains("-kafka *:9092 -advertise a", LineOf(Request.NewPlan(), 0));
        Assert.DoesNotContain("*", LineOf(Request.NewPlan(), 2));
    }

    [Fact]
    public void A_server_moves_alone_and_can_then_only_join()
    {
        static string Places(ClusterPlan plan) => string.Join(' ', plan.Processes.Select(plan.AddressOf));
        ClusterPlan moved = ServerPlacement.With(Request.NewPlan(), ServerProcess.Node(0), new("d", "d"));
        ClusterPlan grown = ServerPlacement.With(moved, ServerProcess.Node(3), new("e", "e"));

        Assert.Equal("d b 10.0.0.3 a", Places(moved));
        Assert.Equal("d b 10.0.0.3 e a", Places(grown));
        Assert.Equal("d b 10.0.0.3 e b", Places(ServerPlacement.With(grown, Logger, new("b", "b"))));
        Assert.Equal("d b 10.0.0.3 a f", Places(ServerPlacement.With(moved, new(true, 1), new("f", "f"))));
        Assert.DoesNotContain("-peer", LineOf(moved, 0));
    }

    [Fact]
    public void Shared_machines_and_flags_against_encryption_are_refused()
    {
        static string Refusal(BootRequest request) =>
            Assert.Throws<ChorusException>(() => ServerPlacement.Check(request.NewPlan())).Message;

        Assert.Contains("node0 and node3 would both run on a", Refusal(Request with { Count = 4 }));
        Assert.Contains("are one machine", Refusal(Request with { Hosts = [.. Request.Hosts, new("a", "a")] }));
        Assert.Contains("-insecure cannot", Refusal(Request with { Flags = ["-insecure"] }));
        Assert.Contains("-logger-env", Refusal(Request with { Loggers = 0, LoggerEnvironment = "" }));
    }

    [Fact]
    public void A_guest_gets_its_own_keys_certificate_and_ports_in_the_lists_of_its_logger()
    {
        ClusterPlan plan = (Request with { Flags = ["-upstream", "log1"] }).NewPlan();
        var guest = new GuestRecording("disk-log0", Logger, plan.HostOf(Logger)!, 11_001) { Join = "d:13000" };
        string text = PlanText.Of(plan with { Guests = [guest] });
        plan = PlanText.Parse(text).With(ServerProcess.Logger(1));

        Assert.Equal(
            "-id log0,disk-log0 -logfolder data -join b:13001,d:13000 -raft *:12500,*:12501 -http *:18500,*:18501 "
                + "-kafka *:9592, -advertise a -keyring own/keys,g/disk-log0/keys "
                + "-tls-cert own/tls/a.pem,g/disk-log0/tls/a.pem -tls-key own/tls/a.pem,g/disk-log0/tls/a.pem "
                + "-upstream log1,",
            string.Join(' ', ServerFlags.Of(plan, Logger, new("data", "own", "g"), ServerProcess.Node(1))));
        Assert.Equal(12_502, plan.PortsOf(ServerProcess.Logger(1)).Raft);
    }

    [Fact]
    public void Systemd_expands_nothing_in_an_argument() =>
        Assert.Equal(@"""%%i $$A \"" \\ \x0a""", SystemdTarget.QuoteArgument("%i $A \" \\ \n"));

    [Theory]
    [InlineData("A=b/c+d=#e", "A='b/c+d=#e'\n")]
    [InlineData("# key\n export A = \"b c\" # old\r\n\nB='$x\\'\nC=", "A='b c'\nB='$x\\'\nC=''\n")]
    public void The_variables_of_loggers_are_quoted(string text, string expected)
    {
        Assert.Equal(expected, LoggerVariables.Normalize(text, "file"));
        Assert.Equal(expected, LoggerVariables.Normalize(expected, "file"));
    }

    [Theory]
    [InlineData("secret")]
    [InlineData("A=$(secret)")]
    [InlineData("A=secret B=c")]
    [InlineData("A=\"it's secret\"")]
    public void A_line_that_is_no_assignment_is_refused_without_showing_it(string line) => Assert.Equal(
        "file:2: this line is not a plain assignment",
        Assert.Throws<ChorusException>(() => LoggerVariables.Normalize($"\n{line}", "file")).Message);

    private static string LineOf(ClusterPlan plan, int node) =>
        string.Join(' ', ServerFlags.Of(plan, ServerProcess.Node(node), new("data", ""), ServerProcess.Node(1)));
}
