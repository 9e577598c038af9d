using Chorus.Common.Log;

namespace Chorus.Common.Chaos;

/// <summary>Delays each flush in a directory by <see cref="FaultSwitch.FlushDelayMs"/>.</summary>
internal sealed class SlowStorage(IStorage storage, FaultSwitch faults) : IStorage
{
    private const int PollMs = 5;

    public int SequentialBytes => storage.SequentialBytes;

    public long FreeBytes => storage.FreeBytes;

    public bool KeepsRoom => storage.KeepsRoom;

    public IReadOnlyList<string> Notes => storage.Notes;

    public string Location => storage.Location;

    public IReadOnlyList<string> List() => storage.List();

    public IStorageFile Create(string name) => new SlowFile(storage.Create(name), this);

    public IStorageFile CreateReserved(string name, long length) =>
        new SlowFile(storage.CreateReserved(name, length), this);

    public IStorageFile CreateUncached(string name) => new SlowFile(storage.CreateUncached(name), this);

    public IStorageFile OpenUncached(string name) => new SlowFile(storage.OpenUncached(name), this);

    public IStorageFile Open(string name, bool writable) =>
        writable ? new SlowFile(storage.Open(name, writable), this) : storage.Open(name, writable);

    public IStorageFile OpenCold(string name) => storage.OpenCold(name);

    public IStorageFile OpenSequential(string name) => storage.OpenSequential(name);

    public bool Exists(string name) => storage.Exists(name);

    public void Rename(string from, string to) => storage.Rename(from, to);

    public void Delete(string name) => storage.Delete(name);

    public void SyncDirectory()
    {
        Delay();
        storage.SyncDirectory();
    }

    // In steps, so that healing ends a long delay.
    private void Delay()
    {
        long beganMs = Environment.TickCount64;
        while (Environment.TickCount64 - beganMs < faults.FlushDelayMs)
            Thread.Sleep(PollMs);
    }

    private sealed class SlowFile(IStorageFile file, SlowStorage owner) : IStorageFile
    {
        public string Name => file.Name;

        public long Length => file.Length;

        public void Write(long offset, ReadOnlySpan<byte> bytes) => file.Write(offset, bytes);

        public int Read(long offset, Span<byte> into) => file.Read(offset, into);

        public void SetLength(long length) => file.SetLength(length);

        public void Sync()
        {
            owner.Delay();
            file.Sync();
        }

        public void Dispose() => file.Dispose();
    }
}
