using Chorus.Common.Log;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>
/// <c>-check-flags</c>. It locks no data and opens no port, so it can run beside the server that it is to replace.
/// </summary>
internal static class StartCheck
{
    public static FlagOption<bool> NewFlag() => Flag.Switch(
        "check-flags", "check the flags, keys and certificates, and exit; opens no data and no port").WithoutVariable();

    /// <summary>Also compares flags such as <c>-slots</c> with what the data directory has recorded.</summary>
    public static int OfReplica(ReplicaHostOptions host, TlsFiles? tls)
    {
        if (!host.InMemory && IdentityIn(host.DataDirectory) is { } identity)
            ReplicaHost.CheckStateBase(host, identity.ClusterId, identity.StateBase);
        if (!host.InMemory)
            KeyringMarker.Check(host.DataDirectory, host.KeyringFolder, host.Tokens);
        return Run([host.Keys ?? Keyring.OfProcess(host.Id)], [tls]);
    }

    /// <summary>Loads what a server needs beside its flags, which the caller has validated.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(IEnumerable<Keyring?> keyrings, IEnumerable<TlsFiles?> certificates)
    {
        foreach (Keyring? keys in keyrings)
        {
            using var context = new ZmqContext(keys);
            if (keys is null)
                continue;
            _ = keys.ReadServerSecret();
            TrustedKeys.RequireRoles(keys.Folder);
            context.Guard(keys);
        }
        foreach (TlsFiles files in certificates.OfType<TlsFiles>())
            _ = files.Parse(files.Read());
        return ExitCodes.Ok;
    }

    private static NodeIdentity? IdentityIn(string directory)
    {
        var file = new FileInfo(Path.Combine(directory, NodeDirectory.IdentityName));
        if (file is not { Exists: true, Length: <= NodeDirectory.IdentityBytesMax })
            return null;
        try
        {
            string text = File.ReadAllText(file.FullName);
            return NodeIdentity.TryDecode(text, out NodeIdentity? identity, out _) ? identity : null;
        }
        catch (UnauthorizedAccessException)
        {
            // systemd gives the files to the service's user only when it starts the service.
            return null;
        }
    }
}
