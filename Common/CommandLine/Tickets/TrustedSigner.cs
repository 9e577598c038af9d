using System.Security.Cryptography;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>A signer of tickets that is trusted, or was. Thread-safe.</summary>
internal sealed class TrustedSigner(SignerFile file) : TrustedEntry
{
    // It is left to its finalizer, because a request may be using it at the moment of a revocation.
    private readonly ECDsa _key = file.OpenKey();
    private readonly Principal _rights = file.Grant.HeldBy(file.Name, hasToken: true);

    public string Name => file.Name;

    public override string Description => $"the signer {Name}";

    public override CallerGrant Grant { get; } = CallerGrant.Of(file.Name, file.PublicKey, file.Grant);

    /// <summary>Whether it may give out tickets for a topic.</summary>
    public bool Covers(string topic) => _rights.Has(Rights.Read, Resource.Plain(topic));

    /// <summary>Verifies a signature by ES256.</summary>
    public bool HasSigned(byte[] data, byte[] signature)
    {
        lock (_key)
            return _key.VerifyData(data, signature, HashAlgorithmName.SHA256);
    }
}
