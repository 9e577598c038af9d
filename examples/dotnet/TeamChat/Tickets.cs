using System.Security.Cryptography;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Tokens;

namespace TeamChat;

/// <summary>Signs the tickets with which browsers read from Chorus.</summary>
internal sealed class Tickets : IDisposable
{
    private readonly ECDsa _key = ECDsa.Create();
    private readonly JsonWebTokenHandler _handler = new() { SetDefaultTimesOnTokenCreation = false };
    private readonly SigningCredentials _credentials;

    public Tickets(string pemPath, string signer)
    {
        _key.ImportFromPem(File.ReadAllText(pemPath));
        _credentials = new(new ECDsaSecurityKey(_key) { KeyId = signer }, SecurityAlgorithms.EcdsaSha256);
    }

    public string Sign(string user, string prefix) => _handler.CreateToken(new SecurityTokenDescriptor
    {
        Audience = "chorus",
        // Servers allow 30 seconds more, so access ends within a minute. A random time spreads the renewals.
        Expires = DateTime.UtcNow.AddSeconds(Random.Shared.Next(15, 30)),
        Claims = new Dictionary<string, object> { ["sub"] = user, ["topic"] = Rooms.Topic, ["prefixes"] = prefix },
        SigningCredentials = _credentials,
    });

    public void Dispose() => _key.Dispose();
}
