using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Tests.Kafka;

namespace Chorus.Tests.Log;

public sealed class LingeringFilesTests : IDisposable
{
    private readonly TemporaryDirectory _temporary = new();
    private readonly ManualTime _time = new();
    private readonly IStorage _folder;
    private readonly LingeringFiles _files;

    public LingeringFilesTests()
    {
        _folder = new PosixStorage(_temporary.Path);
        _files = new LingeringFiles(_time);
        Write(_folder, "file", 1);
    }

    public void Dispose() => _temporary.Dispose();

    [Fact]
    public void The_next_read_gets_the_same_open_file_until_its_lifetime_ends()
    {
        Assert.Equal(1, Read(_files.Open(_folder, "file")));
        _folder.Delete("file");
        Assert.Equal(1, Read(_files.Open(_folder, "file")));

        _time.Advance(LingeringFiles.Lifetime);

        Assert.Null(_files.Open(_folder, "file"));
    }

    [Fact]
    public void A_file_that_is_replaced_during_a_read_is_not_kept()
    {
        IStorageFile? old = _files.Open(_folder, "file");
        Write(_folder, "new", 2);
        _folder.Rename("new", "file");
        _files.Forget("file");

        Assert.Equal(1, Read(old));
        Assert.Equal(2, Read(_files.Open(_folder, "file")));
    }

    [Fact]
    public void Reading_many_files_leaves_few_open()
    {
        Read(_files.Open(_folder, "file"));
        _folder.Delete("file");

        for (int number = 0; number < 300; number++)
        {
            Write(_folder, $"{number}", 2);
            Read(_files.Open(_folder, $"{number}"));
        }

        Assert.Null(_files.Open(_folder, "file"));
    }

    [Fact]
    public void The_folder_of_messages_serves_no_file_that_it_has_replaced_or_deleted()
    {
        IStorage messages = new TopicFolder(_folder);
        Write(messages, "a", 1);
        Write(messages, "b", 2);
        Assert.Equal((1, 2), (Read(messages.OpenIfPresent("a")), Read(messages.OpenIfPresent("b"))));

        messages.Rename("b", "a");
        Assert.Equal(2, Read(messages.OpenIfPresent("a")));
        Assert.Null(messages.OpenIfPresent("b"));

        File.Delete(Path.Combine(messages.Location, "a"));
        Write(messages, "a", 3);
        Assert.Equal(3, Read(messages.OpenIfPresent("a")));

        messages.Delete("a");
        Assert.Null(messages.OpenIfPresent("a"));
    }

    private static void Write(IStorage folder, string name, byte content)
    {
        using IStorageFile file = folder.Create(name);
        file.Write(0, [content]);
    }

    private static int Read(IStorageFile? file)
    {
        using IStorageFile open = file!;
        Span<byte> content = stackalloc byte[1];
        Assert.Equal(1, open.Read(0, content));
        return content[0];
    }
}
