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

    /// <summary>Also compares flags such as <c>-slots</c> with the identity file of the data directory.</summary>
    public static int OfReplica(ReplicaHostOptions host, TlsFiles? tls)
    {
        var file = new FileInfo(Path.Combine(host.DataDirectory, NodeDirectory.IdentityName));
        if (!host.InMemory && file is { Exists: true, Length: <= NodeDirectory.IdentityBytesMax }
            && NodeIdentity.TryDecode(File.ReadAllText(file.FullName), out NodeIdentity? identity, out _))
            ReplicaHost.CheckStateBase(host, identity.ClusterId, identity.StateBase);
        return Run([host.Keys ?? Keyring.OfProcess(host.Id)], [tls]);
    }

    /// <summary>Loads what a server needs beside its flags, which the caller has validated.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(IEnumerable<Keyring?> keyrings, IEnumerable<TlsFiles?> certificates)
    {
        foreach (Keyring? keys in keyrings)
        {
            using var context = ZmqContext.OfReplica(keys);
            if (keys is null)
                continue;
            _ = keys.ReadServerSecret();
            context.Guard(keys);
        }
        foreach (TlsFiles files in certificates.OfType<TlsFiles>())
            _ = files.Parse(files.Read());
        return ExitCodes.Ok;
    }
}
