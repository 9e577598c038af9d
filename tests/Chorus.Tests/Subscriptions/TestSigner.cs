using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Subscriptions;

/// <summary>Signs tickets for the topics that begin with <c>inbox</c>.</summary>
internal sealed class TestSigner(string name) : IDisposable
{
    private readonly ECDsa _key = ECDsa.Create(ECCurve.NamedCurves.nistP256);

    public SignerFile File => SignerFile.Of(name, ["inbox"], _key);

    /// <summary>A ticket for the keys <c>all</c> and <c>*</c>, and those under <c>user/7/</c>.</summary>
    public string For(string topic, int seconds = 3_600, string? user = null) =>
        Ticket.Sign(_key, name, topic, ["all", "*"], ["user/7/"], DateTimeOffset.UtcNow.AddSeconds(seconds), user);

    /// <summary>Signs any text, in which single quotes stand for double ones.</summary>
    public string Sign(string header, string claims)
    {
        string signed = $"{Encode(header)}.{Encode(claims)}";
        byte[] signature = _key.SignData(Encoding.UTF8.GetBytes(signed), HashAlgorithmName.SHA256);
        return $"{signed}.{Base64Url.EncodeToString(signature)}";
    }

    public void Dispose() => _key.Dispose();

    private static string Encode(string json) =>
        Base64Url.EncodeToString(Encoding.UTF8.GetBytes(json.Replace('\'', '"')));
}
