using Chorus.Common.Log;
using Chorus.Common.Messaging;

namespace Chorus.PlatformCheck;

/// <summary>The parts of sockets and storage that differ between systems.</summary>
internal static class SystemChecks
{
    public static void A_poller_times_out_and_is_woken()
    {
        var poller = new Poller();
        Expect.That(poller.Wait(1) == 0);
        using var wakeup = new Wakeup();
        poller.Add(wakeup);
        for (int round = 0; round < 100; round++)
        {
            Expect.That(poller.WaitMicros(100) == 0);
            _ = Task.Run(wakeup.Signal);
            Expect.That(poller.Wait(30_000) == 1 && poller.IsReady(wakeup));
            wakeup.Clear();
        }
    }

    public static void A_socket_refuses_a_port_that_is_in_use()
    {
        using var context = new ZmqContext();
        using var first = new RouterSocket(context);
        using var second = new RouterSocket(context);
        Endpoint taken = first.Bind(new Endpoint("127.0.0.1", 0));
        string refusal = "";
        try
        {
            second.Bind(taken);
        }
        catch (ZmqException error)
        {
            refusal = error.Message;
        }
        Expect.That(refusal.StartsWith($"port {taken.Port} is in use", StringComparison.Ordinal));
    }

    // A transfer may still read the segment or the snapshot that its owner removes.
    public static void An_open_file_can_be_renamed_removed_and_created_again() => InStorage(storage =>
    {
        Write(storage, "a", 1);
        using IStorageFile reader = storage.Open("a", writable: false);
        storage.Rename("a", "b");
        storage.Delete("b");
        storage.Delete("b");
        Expect.That(!storage.Exists("b") && storage.List().Count == 0);

        Write(storage, "b", 2);
        Expect.That(FirstByte(reader) == 1);
        reader.Dispose();
        Expect.That(Directory.GetFiles(storage.Location).Select(Path.GetFileName).SequenceEqual(["b"]));
    });

    public static void A_file_is_replaced_once_its_reader_has_closed_it() => InStorage(storage =>
    {
        Write(storage, "old", 1);
        Write(storage, "new", 2);
        IStorageFile reader = storage.Open("old", writable: false);
        Task renaming = Task.Run(() => storage.Rename("new", "old"));
        // Linux renames at once; Windows waits for the reader.
        _ = renaming.Wait(50);
        reader.Dispose();
        renaming.Wait();
        using IStorageFile replaced = storage.Open("old", writable: false);
        Expect.That(FirstByte(replaced) == 2);
    });

    public static void A_directory_is_synced_and_has_free_space() => InStorage(storage =>
    {
        storage.SyncDirectory();
        Expect.That(storage.Notes.Count == 0);
        Expect.That(storage.FreeBytes > 0);
    });

    private static void InStorage(Action<PosixStorage> check)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("chorus-check-");
        check(new PosixStorage(folder.FullName));
        folder.Delete(recursive: true);
    }

    private static void Write(PosixStorage storage, string name, byte content)
    {
        using IStorageFile file = storage.Create(name);
        file.Write(0, [content]);
        file.Sync();
    }

    private static byte FirstByte(IStorageFile file)
    {
        byte[] bytes = new byte[1];
        Expect.That(file.Read(0, bytes) == 1);
        return bytes[0];
    }
}
