using Chorus.Common.Hosting;
using Chorus.Tests.Hosting;
using Chorus.Tests.Log;

namespace Chorus.Tests.Web;

/// <summary>How a server loads its TLS files, and loads them again.</summary>
public sealed class TlsFileTests : IDisposable
{
    private static readonly TestCertificate Root = TestCertificate.Root("root");
    private static readonly TestCertificate Issuer = Root.Issue("issuer", isCa: true);
    private static readonly TestCertificate First = Issuer.Issue("first");
    private static readonly TestCertificate Second = Issuer.Issue("second");

    private readonly TemporaryDirectory _folder = new();
    private readonly Heard _log = new();

    public TlsFileTests() => First.WriteTo(_folder.Path);

    private TlsFiles Files => new(In("tls.crt"), In("tls.key"), null);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void Unusable_files_are_named_with_their_fault()
    {
        string Write(string text)
        {
            File.WriteAllText(In("other"), text);
            return In("other");
        }
        void Expect(string fault, TlsFiles files) => Assert.Matches(
            fault, Assert.Throws<ChorusException>(() => new ServerTls(files, _log)).Message);
        Expect("^-tls-cert: .*none does not exist", Files with { Certificate = In("none") });
        Expect("^-tls-key: cannot read", Files with { Key = _folder.Path });
        Expect("^-tls-cert: .*tls.key has no certificate", Files with { Certificate = In("tls.key") });
        Expect("^-tls-key: .*tls.crt has no private key", Files with { Key = In("tls.crt") });
        Expect("incomplete certificate", Files with { Certificate = Write(First.ChainPem[..^100]) });
        Expect("at most 1 MiB", Files with { Certificate = Write(new string('x', 2 << 20)) });
        Expect("is not the RSA or ECDSA key", Files with { Key = Write(Second.KeyPem) });
        Expect("password", Files with { Key = Write(First.KeyPem.Replace("PRIVATE", "ENCRYPTED PRIVATE")) });
        Expect("^-tls-client-ca: .* no root certificate", Files with { ClientCa = Write(Issuer.ChainPem) });
    }

    [Theory]
    [InlineData("localhost", false)]
    [InlineData("127.0.0.1", false)]
    [InlineData("::1", true)]
    [InlineData("node_1", true)]
    public void A_host_for_Kafka_that_the_certificate_lacks_gets_a_warning(string host, bool isMissing)
    {
        using ServerTls tls = Unwatched(Files);
        tls.CheckKafkaHost(host);
        Assert.Equal(isMissing, _log.Lines.Any(line => line.Contains($"does not name {host}")));
    }

    [Fact]
    public void One_file_may_hold_certificate_and_key()
    {
        File.WriteAllText(In("both"), $"{First.KeyPem}\n{First.ChainPem}");
        using ServerTls tls = Unwatched(new TlsFiles(In("both"), In("both"), null));
        Assert.Equal("CN=first", SubjectOf(tls));
    }

    [Theory]
    [MemberData(nameof(SavedText.Forms), MemberType = typeof(SavedText))]
    public void Files_are_read_however_an_editor_has_saved_them(string form)
    {
        File.WriteAllBytes(In("tls.crt"), SavedText.As(form, First.ChainPem));
        File.WriteAllBytes(In("tls.key"), SavedText.As(form, First.KeyPem));
        File.WriteAllBytes(In("ca"), SavedText.As(form, Root.ChainPem));
        using ServerTls tls = Unwatched(Files with { ClientCa = In("ca") });
        Assert.Equal(["CN=issuer by CN=root"], IntermediatesOf(tls));
        File.WriteAllText(In("tls.crt"), Second.Certificate.ExportCertificatePem());
        File.AppendAllBytes(In("tls.crt"), SavedText.As("utf-8 mark crlf", Issuer.ChainPem));
        File.WriteAllText(In("tls.key"), Second.KeyPem);
        tls.Reload();
        Assert.Equal("CN=second", SubjectOf(tls));
        Assert.Equal(["CN=issuer by CN=root"], IntermediatesOf(tls));
    }

    [Fact]
    public void A_chain_with_a_part_in_another_encoding_is_refused()
    {
        File.WriteAllText(In("tls.crt"), First.Certificate.ExportCertificatePem());
        File.AppendAllBytes(In("tls.crt"), SavedText.As("utf-16 mark", Issuer.ChainPem));

        Assert.Contains("not UTF-8", Assert.Throws<ChorusException>(() => Files.Read()).Message);
    }

    [LinuxFact]
    public void A_cross_signed_root_is_sent_although_the_root_is_known_and_a_stray_certificate_is_a_warning()
    {
        string cross = TestCertificate.Root("old").CrossSign(Root);
        File.WriteAllText(In("tls.crt"), First.ChainPem + Root.ChainPem + cross + Second.ChainPem);
        using ServerTls tls = Unwatched(Files);
        Assert.Equal(["CN=issuer by CN=root", "CN=root by CN=old"], IntermediatesOf(tls));
        Assert.Contains("CN=second, issued by CN=issuer", Assert.Single(_log.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public void A_requested_reload_warns_of_a_bad_file_at_once_and_keeps_the_old_certificate()
    {
        using ServerTls tls = Unwatched(Files);
        File.WriteAllText(In("tls.crt"), "half");
        tls.ReloadOnRequest();
        Assert.Contains("the previous ones stay in use", Assert.Single(_log.Warnings), StringComparison.Ordinal);
        Assert.Equal("CN=first", SubjectOf(tls));
    }

    [Fact]
    public void A_half_replaced_pair_leaves_the_old_one_in_use_and_warns_once_if_it_stays()
    {
        using ServerTls tls = Unwatched(Files);
        File.WriteAllText(In("tls.crt"), Second.ChainPem);
        tls.Reload();
        Assert.Equal(("CN=first", 0), (SubjectOf(tls), _log.Warnings.Count));
        for (int i = 0; i < 8; i++)
            tls.Reload();
        Assert.Contains("is not the RSA or ECDSA key", Assert.Single(_log.Warnings), StringComparison.Ordinal);
        File.Delete(In("tls.key"));
        tls.Reload();
        Assert.Equal("CN=first", SubjectOf(tls));
        File.WriteAllText(In("tls.key"), Second.KeyPem);
        tls.Reload();
        Assert.Equal("CN=second", SubjectOf(tls));
    }

    [LinuxFact]
    public void A_swapped_symbolic_link_is_followed_as_in_a_volume_of_Kubernetes()
    {
        First.WriteTo(In("..1"));
        Second.WriteTo(In("..2"));
        File.CreateSymbolicLink(In("..data"), "..1");
        File.CreateSymbolicLink(In("crt"), "..data/tls.crt");
        File.CreateSymbolicLink(In("key"), "..data/tls.key");
        using ServerTls tls = Unwatched(new TlsFiles(In("crt"), In("key"), null));
        File.Delete(In("..data"));
        File.CreateSymbolicLink(In("..data"), "..2");
        tls.Reload();
        Assert.Equal("CN=second", SubjectOf(tls));
    }

    [Fact]
    public void An_expired_certificate_is_a_warning_and_does_not_stop_the_server()
    {
        Issuer.Issue("old", days: -1).WriteTo(_folder.Path);
        using ServerTls tls = Unwatched(Files);
        tls.Reload();
        Assert.Contains("is valid only from", Assert.Single(_log.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public void The_certificate_that_is_valid_for_the_shortest_time_counts_wherever_it_is_in_the_chain()
    {
        // The issuer's cross-signed certificate is valid from yesterday until tomorrow.
        File.WriteAllText(In("tls.crt"), $"{First.Certificate.ExportCertificatePem()}\n{Root.CrossSign(Issuer)}");
        using ServerTls tls = Unwatched(Files);
        DateTimeOffset now = DateTimeOffset.UtcNow;

        Assert.InRange(tls.Validity.Expiry, now, now.AddDays(1));
        Assert.InRange(tls.Validity.Start, now.AddDays(-2), now);
        Assert.Equal(tls.Validity.Expiry.AddHours(-12), tls.Validity.Renewal);
        Assert.Null(tls.Problem);
        Assert.Matches(
            "intermediate certificate CN=issuer .* expires at",
            tls.Validity.ProblemAt(tls.Validity.Expiry.AddHours(-11))!.Cause);
        Assert.Empty(_log.Warnings);
        Assert.Matches("CN=issuer .* connections fail", tls.Validity.ProblemAt(now.AddDays(2))!.Cause);
        Assert.Contains("clocks", tls.Validity.ProblemAt(now.AddDays(-2))!.Cure, StringComparison.Ordinal);
    }

    private static string SubjectOf(ServerTls tls) =>
        tls.OptionsFor(null).ServerCertificateContext!.TargetCertificate.Subject;

    private static IEnumerable<string> IntermediatesOf(ServerTls tls) => tls.OptionsFor(null)
        .ServerCertificateContext!.IntermediateCertificates.Select(sent => $"{sent.Subject} by {sent.Issuer}");

    private ServerTls Unwatched(TlsFiles files) => new(files, _log, Timeout.InfiniteTimeSpan);

    private string In(string name) => Path.Combine(_folder.Path, name);
}
