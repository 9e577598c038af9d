using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Google.Protobuf;

namespace Chorus.Simulation.Clients;

/// <summary>Gets that are asked as LIST or READ_MANY, and what the other keys in their responses must be.</summary>
internal static class Listings
{
    private const int NoiseKeys = 4;

    /// <summary>A query whose response has the key of a get, if that key exists.</summary>
    /// <param name="get">Its number chooses the kind of query.</param>
    /// <param name="keys">The highest key of the workload.</param>
    public static KvCommand QueryFor(Operation get, int keys)
    {
        string key = $"{get.Key}";
        return (get.Number % 4) switch
        {
            0 => new KvCommand { Operation = KvCommand.Types.Operation.Read, Key = Bytes(key) },
            1 => new KvCommand { Operation = KvCommand.Types.Operation.List },
            2 => new KvCommand
            {
                Operation = KvCommand.Types.Operation.List,
                After = Bytes($"{key[..^1]}{(char)(key[^1] - 1)}~"),
                Limit = 2,
            },
            _ => new KvCommand
            {
                Operation = KvCommand.Types.Operation.ReadMany,
                Key = Bytes(key),
                MoreKeys =
                {
                    Enumerable.Range(0, keys + 1).Select(other => Bytes($"{other}")),
                    Enumerable.Range(0, NoiseKeys).Select(other => Bytes($"n{other}")),
                },
            },
        };
    }

    /// <summary>Checks that all keys in a response are as of its index, and makes it a response to READ.</summary>
    /// <param name="get">The operation.</param>
    /// <param name="query">What was asked.</param>
    /// <param name="response">A success.</param>
    /// <param name="keys">The highest key of the workload.</param>
    /// <param name="log">The values by index.</param>
    public static Response Narrow(Operation get, KvCommand query, Response response, int keys, StaleReads log)
    {
        KvEntries page = KvEntries.Parser.ParseFrom(response.Payload);
        KvEntry? Find(int key) => page.Entries.FirstOrDefault(entry => entry.Key == Bytes($"{key}"));
        for (int key = 0; key <= keys; key++)
        {
            ReadOnlySpan<byte> name = Bytes($"{key}").Span;
            bool isCovered = name.SequenceCompareTo(query.After.Span) > 0
                && (page.NextAfter.IsEmpty || name.SequenceCompareTo(page.NextAfter.Span) <= 0);
            int value = Find(key) is { } entry ? KvBytes.ValueOf(entry.Value.Span) : 0;
            if (value != (isCovered ? log.ValueAt(key, response.Index) : 0))
            {
                throw new Violation("several keys are read at one index",
                    $"{get}: {query.Operation} has {value} for k{key} at {response.Index}");
            }
        }
        KvEntry? own = Find(get.Key);
        return new Response
        {
            Code = own is null ? Code.NotFound : Code.Ok,
            Index = response.Index,
            Payload = own?.ToByteString() ?? ByteString.Empty,
        };
    }

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);
}
