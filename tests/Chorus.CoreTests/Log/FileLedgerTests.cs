using Chorus.Common.Log;

namespace Chorus.Tests.Log;

/// <summary>What another process does to a watched file is found; what this one does is not reported.</summary>
public sealed class FileLedgerTests : IDisposable
{
    private const int BlockBytes = IStorage.UncachedBlockBytes;

    private readonly TemporaryDirectory _folder = new();
    private readonly PosixStorage _storage;
    private readonly FileLedger _ledger;
    private readonly byte[] _memory;
    private readonly int _start;

    public FileLedgerTests()
    {
        _storage = new PosixStorage(_folder.Path);
        _ledger = _storage.KeepLedger(name => !name.EndsWith(".tmp", StringComparison.Ordinal));
        _memory = UncachedFile.Allocate(BlockBytes, out _start);
    }

    private string FilePath => Path.Combine(_folder.Path, "file");

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("removed", true)]
    [InlineData("removed", false)]
    [InlineData("truncated", true)]
    [InlineData("truncated", false)]
    [InlineData("replaced", true)]
    [InlineData("replaced", false)]
    [InlineData("overwritten", true)]
    public void A_change_by_another_process_is_reported_once(string change, bool isOpen)
    {
        using IStorageFile file = _storage.CreateUncached("file.tmp");
        file.Write(0, Block(1));
        file.Write(BlockBytes, Block(2));
        _storage.Rename("file.tmp", "file");
        if (!isOpen)
            file.Dispose();
        Assert.Empty(_ledger.Check(isComplete: false));
        if (change is "removed" or "replaced")
            File.Delete(FilePath);
        if (change != "removed")
            Overwrite(FilePath, change == "truncated" ? BlockBytes : 2 * BlockBytes);

        FileLoss loss = Assert.Single(_ledger.Check(isComplete: false));
        Assert.StartsWith($"{FilePath} was {change}", loss.ToString(), StringComparison.Ordinal);
        Assert.Empty(_ledger.Check(isComplete: true));
    }

    [Fact]
    public void A_file_that_was_cut_is_not_grown_again()
    {
        using IStorageFile file = _storage.Create("file.tmp");
        file.Write(0, Block(1));
        Overwrite(FilePath + ".tmp", 10);
        Assert.Throws<IOException>(() => file.Write(BlockBytes, Block(2)));
        Assert.Throws<IOException>(() => file.SetLength(BlockBytes));
    }

    [Fact]
    public async Task The_changes_of_this_process_are_not_reported_while_checks_run_beside_them()
    {
        Task writing = Task.Run(() =>
        {
            for (int round = 0; round < 100; round++)
            {
                using (IStorageFile file = round % 2 == 0 ? _storage.Create("a.tmp") : _storage.CreateUncached("a.tmp"))
                {
                    _storage.Rename("a.tmp", "a");
                    for (int i = 0; i < 8; i++)
                        file.Write(i / 2 * BlockBytes, Block(round + i));
                }
                using (IStorageFile file = _storage.Open("a", writable: true))
                    file.SetLength(round);
                _storage.Rename("a", $"b{round % 3}");
                _storage.Delete($"b{round % 5}");
            }
        });
        while (!writing.IsCompleted)
            Assert.Empty(_ledger.Check(isComplete: true));
        await writing;
        Assert.Empty(_ledger.Check(isComplete: true));
    }

    private static void Overwrite(string path, int length)
    {
        using var other = new FileStream(path, FileMode.Create, FileAccess.Write, FileShare.ReadWrite);
        other.Write(new byte[length]);
    }

    private Span<byte> Block(int value)
    {
        Span<byte> block = _memory.AsSpan(_start, BlockBytes);
        block.Fill((byte)value);
        return block;
    }
}
