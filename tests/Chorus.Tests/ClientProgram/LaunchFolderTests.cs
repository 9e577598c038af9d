using System.Security.Cryptography.X509Certificates;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Tests.ClientProgram;

/// <summary>The certificates, revisions and applications of a secure cluster's folder.</summary>
public sealed class LaunchFolderTests : IDisposable
{
    private static readonly ClusterPlan Plan = ServicePlanTests.Request.NewPlan();
    private static readonly GrantChange Writer = new(KeyRole.Writer, ["shop."], [], [], AllKeys: false);

    private readonly ClusterFolder _folder = new(Directory.CreateTempSubdirectory("chorus-launch").FullName);
    private readonly List<string> _warnings = [];

    private ClusterKeys Keys => new(_folder.Keys);

    public void Dispose() => Directory.Delete(_folder.Path, recursive: true);

    [Fact]
    public void A_secure_plan_is_known_by_the_name_of_its_first_line()
    {
        _folder.Write(Plan);

        Assert.DoesNotContain("\non=", Read("plan"));
        Assert.True(_folder.Read() is { IsSecure: true, Target: TargetKind.Systemd });
    }

    [Fact]
    public void A_certificate_is_renewed_after_half_its_life_by_the_same_authority()
    {
        string first = CertificateAt(days: 0);
        string authority = Read("tls/ca.crt");
        using var certificate = X509Certificate2.CreateFromPem(first);

        Assert.True(certificate.MatchesHostname("a"));
        Assert.Equal(first, CertificateAt(days: 360));
        Assert.NotEqual(first, CertificateAt(days: 370));
        Assert.Equal(authority, Read("tls/ca.crt"));
        Assert.Empty(_warnings);
        CertificateAt(days: 9 * 365);
        Assert.Contains("ends with its authority", Assert.Single(_warnings));
    }

    [Fact]
    public void A_new_authority_takes_over_only_on_request()
    {
        string first = CertificateAt(days: 0);
        string authority = Read("tls/ca.crt");
        File.Delete(_folder.PathOf("tls/ca.key"));

        Assert.Equal(first, CertificateAt(days: 400));
        Assert.Contains("push -renew", Assert.Single(_warnings));
        Assert.EndsWith($"-----\n{authority}", Read("tls/ca.crt"));
        Assert.NotEqual(first, CertificateAt(days: 400, renews: true));
    }

    [Fact]
    public void A_copy_with_changes_of_its_own_is_still_out_of_date()
    {
        Keys.EnsureAll(Plan);
        var revisions = new FolderRevisions(_folder);
        var host = new ClusterHost("a", "a");
        revisions.Record("one", []);
        revisions.Record("one", []);
        string first = Assert.Single(File.ReadAllLines(_folder.PathOf("keys/revisions")));
        revisions.Record("two", []);
        revisions.Record("three", []);

        revisions.Check(host, first, first);
        Assert.Equal("stale_folder", CodeOf(() => revisions.Check(host, first, "2 other")));
        Assert.Equal("other_cluster", CodeOf(() => revisions.Check(host, "1 other", "1 other")));
    }

    [Fact]
    public void An_admission_with_another_role_keeps_the_prefixes()
    {
        CertificateAt(days: 0);
        Admit("shop", "out", Writer);

        Admit("shop", "out", GrantChange.None with { Role = KeyRole.Reader });

        Assert.Contains("\"reader prefix=shop.\"", Read("keys/trusted/shop.key"));
        Assert.Contains("\"reader prefix=shop.\"", Read("keys/trusted/shop.token"));
    }

    [Fact]
    public void An_interrupted_admission_continues_with_the_same_secrets()
    {
        CertificateAt(days: 0);
        Admit("shop", "out", Writer);
        string grants = Read("keys/trusted/shop.key") + Read("keys/trusted/shop.token");
        File.Delete(Keys.TokenOf("shop"));
        File.Delete(_folder.PathOf("out/addresses.json"));

        Admit("shop", "out", change: null);

        Assert.Equal(grants, Read("keys/trusted/shop.key") + Read("keys/trusted/shop.token"));
        Assert.Equal(
            "addresses.json ca.crt client.key_secret kafka.properties librdkafka.properties server.key token",
            string.Join(' ', Directory.GetFiles(_folder.PathOf("out")).Select(Path.GetFileName).Order()));
        Assert.Contains("\"https://10.0.0.3:18002\"", Read("out/addresses.json"));
    }

    [Fact]
    public void An_admission_neither_replaces_a_caller_nor_revives_a_revoked_one()
    {
        Admit("shop", "out", Writer);

        Assert.Equal("key_exists", CodeOf(() => Admit("shop", "second", Writer)));
        Assert.Equal("file_exists", CodeOf(() => Admit("billing", "out", Writer)));
        Assert.Equal("file_exists", CodeOf(() => Admit("billing", "keys", Writer)));
        Assert.Equal("file_exists", CodeOf(() => Admit("billing", ".", Writer)));
        Assert.Throws<ChorusException>(() => Admit("node7", "second", Writer));
        Assert.False(Directory.Exists(_folder.PathOf("second")));
        Keys.Discard("shop");
        Assert.Equal("revoked", CodeOf(() => Admit("shop", "out", Writer)));
    }

    [Fact]
    public void An_application_gets_the_addresses_of_the_groups_that_have_joined()
    {
        ClusterPlan plan = new BootRequest(1) { Groups = 3 }.NewPlan() with { JoinedGroups = 1 };
        Keys.EnsureAll(plan);

        new ApplicationFolder(_folder, "shop", _folder.PathOf("out")).Admit(plan, Writer);

        Assert.Contains(":11020", Read("out/addresses.json"));
        Assert.DoesNotContain(":11040", Read("out/addresses.json"));
    }

    [Theory]
    [InlineData(1, "127.0.0.1:11000 127.0.0.1:11001")]
    [InlineData(2, "127.0.0.1:11000 127.0.0.1:11001 127.0.0.1:11020 127.0.0.1:11021")]
    public void Commands_about_members_get_only_the_first_group_from_an_admitted_folder(int groups, string all)
    {
        ClusterPlan plan = new BootRequest(2) { Groups = groups }.NewPlan() with { JoinedGroups = groups - 1 };
        Keys.EnsureAll(plan);
        string admitted = _folder.PathOf("out");

        new ApplicationFolder(_folder, "probe", admitted).Admit(plan, Writer);

        Assert.Equal(all, string.Join(' ', KeyringAddresses.ReadServers(admitted)));
        Assert.Equal(["127.0.0.1:11000", "127.0.0.1:11001"], KeyringAddresses.ReadFirstGroup(admitted));
    }

    private static string CodeOf(Action action) => Assert.Throws<ChorusException>(action).Code;

    private string Read(string file) => File.ReadAllText(_folder.PathOf(file));

    private void Admit(string name, string folder, GrantChange? change)
    {
        Keys.EnsureAll(Plan);
        new ApplicationFolder(_folder, name, _folder.PathOf(folder)).Admit(Plan, change ?? GrantChange.None);
    }

    private string CertificateAt(int days, bool renews = false)
    {
        var context = new LaunchContext(_folder, _ => null, _ => { }, _warnings.Add, CancellationToken.None);
        new ClusterCertificates(context, DateTimeOffset.UtcNow.AddDays(days)).Ensure(["a"], renews);
        return Read("tls/a.pem");
    }
}
