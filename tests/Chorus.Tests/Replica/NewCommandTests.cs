using System.Buffers;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Log;

namespace Chorus.Tests.Replica;

/// <summary>A cluster is upgraded one member after the other, to a state machine that knows a new command.</summary>
public sealed class NewCommandTests
{
    [Fact]
    public async Task A_new_command_is_refused_until_the_last_member_knows_it_and_all_states_stay_equal()
    {
        using var folder = new TemporaryDirectory();
        using RunningReplica a = Start("a", null, 1);
        using RunningReplica b = Start("b", a, 1);
        RunningReplica c = Start("c", a, 0);
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [$"{a.Client}", $"{b.Client}"], Timeout = Waiting.Patience });
        try
        {
            await a.UntilVotersAsync(3);
            Assert.Equal(Code.Ok, (await client.WriteAsync("old"u8.ToArray())).Code);
            ClientResult refused = default;
            // On a busy machine c may lead, and then rejects the command as unknown.
            await Waiting.UntilAsync(async () =>
            {
                await client.TransferLeadershipAsync("a");
                refused = await client.WriteAsync("new"u8.ToArray());
                return refused.Code != Code.BadRequest;
            }, "a leader that knows the command");
            Assert.Equal(Code.Refused, refused.Code);
            Assert.StartsWith("c does not support this command yet", refused.Message, StringComparison.Ordinal);

            HostEndpoint[] endpoints = c.Endpoints;
            c.Dispose();
            c = new RunningReplica(
                "c", Path.Combine(folder.Path, "c"), endpoints: endpoints, make: () => new Letters(1));
            await Waiting.UntilAsync(
                async () => (await client.WriteAsync("new"u8.ToArray())).Code == Code.Ok, "it is taken");
            await Waiting.UntilAsync(async () =>
            {
                Status?[] all = [await StatusOf(a), await StatusOf(b), await StatusOf(c)];
                return all.All(one => one is not null && one.AppliedIndex == all[0]!.AppliedIndex
                    && one.Digest == all[0]!.Digest);
            }, "the same state everywhere");
        }
        finally
        {
            c.Dispose();
        }

        RunningReplica Start(string id, RunningReplica? join, byte version) =>
            new(id, Path.Combine(folder.Path, id), join, make: () => new Letters(version));

        Task<Status?> StatusOf(RunningReplica replica) => client.StatusAsync(replica.ClientAddress);
    }

    /// <summary>Sums letters; the command "new" came with version 1.</summary>
    private sealed class Letters(byte version) : IStateMachine
    {
        public ulong Digest { get; private set; } = 1;

        public byte CommandVersion => version;

        public byte VersionOf(ReadOnlySpan<byte> command) => command.SequenceEqual("new"u8) ? (byte)1 : (byte)0;

        public Code Validate(ReadOnlySpan<byte> command, out string message)
        {
            message = "no such command";
            return VersionOf(command) <= version ? Code.Ok : Code.BadRequest;
        }

        public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response)
        {
            // As an older program does: what it does not know, it passes over.
            foreach (byte letter in VersionOf(command) <= version ? command : default)
                Digest = Digest * 31 + letter;
            return Code.Ok;
        }

        public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
        {
            message = "";
            return Code.Ok;
        }
    }
}
