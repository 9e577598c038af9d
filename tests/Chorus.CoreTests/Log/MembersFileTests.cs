using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Tests.Log;

public sealed class MembersFileTests
{
    private const string FileName = "members";

    private static readonly Configuration Members = new(
        "ab".Select(id => new Member(new NodeId($"{id}"), 1, MemberKind.Voter, $"{id}:1", "")));

    private readonly MemoryStorage _storage = new();

    [Fact]
    public void Members_that_could_not_be_written_down_are_written_when_there_is_room_again()
    {
        var file = new MembersFile(_storage, new InlineDiskExecutor());
        _storage.CapacityBytes = 0;
        file.Update(5, Members, 0);
        Assert.Empty(MembersFile.Load(_storage));
        _storage.CapacityBytes = long.MaxValue;
        // Not at once: a disk that is full is not asked at each round of the loop.
        file.Update(5, Members, 0);
        Assert.Empty(MembersFile.Load(_storage));
        file.Update(5, Members, 60_000_000);
        Assert.Equal(Members.Members, MembersFile.Load(_storage));
    }

    [Fact]
    public void Members_that_are_written_down_are_not_written_again_before_they_change()
    {
        var file = new MembersFile(_storage, new InlineDiskExecutor());
        file.Update(5, Members, 0);
        _storage.Delete(FileName);
        file.Update(5, Members, 0);
        Assert.False(_storage.Exists(FileName));
        file.Update(6, Members, 0);
        Assert.Equal(Members.Members, MembersFile.Load(_storage));
    }

    [Fact]
    public void A_damaged_file_of_members_names_nobody_and_is_written_anew()
    {
        MembersFile.Store(_storage, Members);
        using (IStorageFile file = _storage.Open(FileName, writable: true))
        {
            byte[] bytes = new byte[file.Length];
            file.Read(0, bytes);
            for (int at = 0; at < bytes.Length; at++)
            {
                file.Write(at, [(byte)(bytes[at] ^ 0x10)]);
                Assert.Empty(MembersFile.Load(_storage));
                file.Write(at, [bytes[at]]);
            }
            file.SetLength(3);
        }
        Assert.Empty(MembersFile.Load(_storage));
        new MembersFile(_storage, new InlineDiskExecutor()).Update(1, Members, 0);
        Assert.Equal(Members.Members, MembersFile.Load(_storage));
    }
}
