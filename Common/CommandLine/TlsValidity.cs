using System.Globalization;
using System.Security.Cryptography.X509Certificates;

namespace Chorus.Common.Hosting;

/// <summary>When the certificates of a server are valid. Clients refuse a chain unless all of it is.</summary>
internal sealed class TlsValidity
{
    private static readonly TimeSpan NoticeMax = TimeSpan.FromDays(14);

    private readonly Period[] _sent;
    private readonly Period[] _needed;

    /// <summary>Reads the dates.</summary>
    public TlsValidity(TlsFiles files, TlsCredentials credentials)
    {
        _needed = _sent =
        [
            Period.Of("certificate", credentials.Server.TargetCertificate, files.Certificate),
            .. credentials.Server.IntermediateCertificates.Select(
                one => Period.Of("intermediate certificate", one, files.Certificate)),
        ];
        // An old root may stay in the file beside its successor.
        if (credentials.ClientCas?.Where(ca => ca.Subject == ca.Issuer).MaxBy(ca => ca.NotAfter) is { } root)
            _needed = [.. _sent, Period.Of("client CA", root, files.ClientCa!)];
    }

    /// <summary>When the last certificate that is sent becomes valid.</summary>
    public DateTimeOffset Start => _sent.Max(one => one.From);

    /// <summary>When the first certificate that is sent expires.</summary>
    public DateTimeOffset Expiry => _sent.Min(one => one.Until);

    /// <summary>When the first certificate that is sent is due for renewal.</summary>
    public DateTimeOffset Renewal => _sent.Min(one => one.Renewal);

    /// <summary>What is most urgent; null if all certificates are valid, and will be for a while.</summary>
    public TlsProblem? ProblemAt(DateTimeOffset now)
    {
        Period first = _needed.MinBy(one => one.Until)!, last = _needed.MaxBy(one => one.From)!;
        Period? due = _needed.Where(one => now > one.Renewal).MinBy(one => one.Until);
        const string Renew = "Replace it in that file; the server needs no restart. If Client cluster has installed "
            + "the file, run Client cluster push instead";
        return now > first.Until ? new($"{first}, so connections fail", Renew, IsInvalid: true)
            : now < last.From ? new(
                $"{last}, so connections fail",
                "Check the clocks of this machine and of the CA, or use the previous certificate until then",
                IsInvalid: true)
            : due is not null ? new($"{due.Name} expires at {Text(due.Until)}", Renew, IsInvalid: false)
            : null;
    }

    /// <summary>A time for messages.</summary>
    public static string Text(DateTimeOffset time) => time.ToString("u", CultureInfo.InvariantCulture);

    private sealed record Period(string Name, DateTimeOffset From, DateTimeOffset Until)
    {
        // Tools renew a short-lived certificate when about a third of its life is left.
        public DateTimeOffset Renewal =>
            Until - ((Until - From) / 4 is var part && part < NoticeMax ? part : NoticeMax);

        public static Period Of(string kind, X509Certificate2 certificate, string file) => new(
            $"the TLS {kind} {certificate.Subject} in {file}", certificate.NotBefore.ToUniversalTime(),
            certificate.NotAfter.ToUniversalTime());

        public override string ToString() => $"{Name} is valid only from {Text(From)} to {Text(Until)}";
    }
}

/// <summary>A certificate that needs an operator.</summary>
/// <param name="Cause">Which one, and why.</param>
/// <param name="Cure">What to do.</param>
/// <param name="IsInvalid">Whether connections fail already.</param>
internal sealed record TlsProblem(string Cause, string Cure, bool IsInvalid);
