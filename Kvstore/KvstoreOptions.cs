using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Doors;

namespace Chorus.Kvstore;

/// <summary>What the command line of Kvstore says.</summary>
internal sealed record KvstoreOptions
{
    /// <summary>What every replica has.</summary>
    public required ReplicaProcessOptions Process { get; init; }

    /// <summary>The replica.</summary>
    public ReplicaHostOptions Host => Process.Host;

    /// <summary>Limits of keys and values.</summary>
    public required KvStateMachineOptions Limits { get; init; }

    /// <summary>Where memcached's clients connect; null: nowhere.</summary>
    public MemcachedOptions? Memcached { get; init; }

    /// <summary>Where clients of the classroom's dialect connect; null: nowhere.</summary>
    public HostEndpoint? Cs733 { get; init; }

    /// <summary>What the store holds at first.</summary>
    public Preload Preload { get; init; }

    /// <summary>Whether nothing is kept.</summary>
    public bool Discards { get; init; }

    /// <summary>Checks what the flags say together.</summary>
    /// <exception cref="ChorusException">They contradict each other.</exception>
    public void Validate()
    {
        Process.Validate();
        if (Process is { Tls: not null, Http: null } && Memcached is null)
            throw TlsFiles.Unused("-http or -memcached");
        if (Process.Tls?.ClientCa is null)
            ValidateDoor("-memcached", Memcached?.Endpoint);
        ValidateDoor("-cs733", Cs733);
        if (Discards && Preload.Count > 0)
            throw ChorusException.Usage("-discard and -preload cannot be used together", "Use only one of them");
        if (Preload.ValueBytes > Limits.ValueBytesMax)
        {
            throw ChorusException.Usage(
                $"-preload: values of {Preload.ValueBytes} bytes are over the limit of {Limits.ValueBytesMax}",
                "Use smaller ones, or raise -valuemax");
        }
    }

    private void ValidateDoor(string flag, HostEndpoint? endpoint)
    {
        if (endpoint is not { } at || at.IsLoopback || Host.Insecure)
            return;
        throw ChorusException.Usage(
            $"{flag}: {at} can be reached from other machines, and this protocol has no authentication",
            $"Add -insecure if the network is trusted, or listen on this machine only, as in {flag} :{at.Port}");
    }
}
