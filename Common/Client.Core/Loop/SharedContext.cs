using Chorus.Common.Messaging;

namespace Chorus.Common.Client;

/// <summary>
/// One ZeroMQ context, with its I/O thread, for all clients of a process that use the same keys; ends with the last of
/// them.
/// </summary>
internal static class SharedContext
{
    private static readonly Lock Gate = new();
    private static readonly List<Shared> All = [];

    /// <param name="keys">Those of the client; null: those of the process, or none.</param>
    internal static ZmqContext Take(Keyring? keys = null)
    {
        lock (Gate)
        {
            Shared? shared = All.Find(one => one.Keys == keys);
            if (shared is null)
            {
                // A keyring that cannot be read must fail the caller, not the thread that connects later.
                _ = keys ?? Keyring.OfProcess();
                shared = new Shared(keys, keys is null ? new ZmqContext() : new ZmqContext(keys));
                All.Add(shared);
            }
            shared.Users++;
            return shared.Context;
        }
    }

    internal static void Return(ZmqContext context)
    {
        lock (Gate)
        {
            Shared shared = All.Find(one => one.Context == context)!;
            if (--shared.Users > 0)
                return;
            All.Remove(shared);
            context.Dispose();
        }
    }

    private sealed class Shared(Keyring? keys, ZmqContext context)
    {
        internal Keyring? Keys => keys;

        internal ZmqContext Context => context;

        internal int Users { get; set; }
    }
}
