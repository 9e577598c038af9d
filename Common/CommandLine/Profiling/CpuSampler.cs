using System.ComponentModel;
using System.Globalization;
using System.Runtime.InteropServices;

namespace Chorus.Common.Hosting;

/// <summary>Samples the stack of each thread whenever it has used 10 ms of CPU time, so never while it waits.</summary>
internal sealed class CpuSampler : IDisposable
{
    /// <summary>The CPU time between two samples of a thread.</summary>
    public const long PeriodNanos = 10_000_000;

    private const string ThreadsFolder = "/proc/self/task";

    // A new thread is not sampled for up to this long. A ring holds three times what a thread adds meanwhile.
    private const int CollectEveryMs = 100;

    // Beyond this many different stacks, a new one is counted without its callers.
    private const int StacksMax = 100_000;

    // The kernel looks at a timer only in its ticks, so the last periods of any thread may lack their sample.
    private const int LatePeriodsMax = 2;

    private readonly Dictionary<int, SampledThread> _threads = [];
    private readonly Dictionary<SampledStack, long> _periods = [];
    private readonly ManualResetEventSlim _stop = new(false, spinCount: 0);
    private readonly Thread _collector;

    /// <summary>Starts sampling.</summary>
    /// <exception cref="Win32Exception">The system does not allow it.</exception>
    /// <exception cref="IOException">The threads cannot be listed.</exception>
    public CpuSampler()
    {
        SampleRing.InstallHandler();
        AddNewThreads();
        if (_threads.Values.All(thread => thread.Timer is null))
            throw new Win32Exception("the system gives the threads no CPU timers");
        _collector = new Thread(Collect) { IsBackground = true, Name = "cpuprofile" };
        _collector.Start();
    }

    /// <summary>Whether it knows this system's signals and registers.</summary>
    public static bool IsSupported =>
        OperatingSystem.IsLinux() && RuntimeInformation.ProcessArchitecture is Architecture.X64 or Architecture.Arm64;

    /// <summary>The periods that were spent in each stack. Read it after <see cref="Dispose"/>.</summary>
    public IReadOnlyDictionary<SampledStack, long> Periods => _periods;

    /// <summary>Ends sampling. The rings of living threads stay, because a last signal may be on its way.</summary>
    public void Dispose()
    {
        _stop.Set();
        _collector.Join();
        TakeSamples();
        foreach (SampledThread thread in _threads.Values)
            Remove(thread);
    }

    private void Collect()
    {
        while (!_stop.Wait(CollectEveryMs))
        {
            try
            {
                TakeSamples();
                AddNewThreads();
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException or OutOfMemoryException)
            {
                // A lack of descriptors or memory must not end the server from here. The next round tries again.
            }
        }
    }

    private void AddNewThreads()
    {
        foreach (string folder in Directory.EnumerateFileSystemEntries(ThreadsFolder))
        {
            int id = int.Parse(Path.GetFileName(folder.AsSpan()), CultureInfo.InvariantCulture);
            if (_threads.ContainsKey(id) || LibCProfiling.CpuNanosOf(id) is not { } usedNanos)
                continue;
            var thread = new SampledThread(id, usedNanos);
            _threads.Add(id, thread);
            thread.Timer = LibCProfiling.StartCpuTimer(id, PeriodNanos, thread.Ring.Address);
        }
    }

    private void TakeSamples()
    {
        foreach (SampledThread thread in _threads.Values)
        {
            bool isAlive = thread.Update();
            while (thread.Ring.TryTake(out ulong[] stack, out long periods))
                Count(thread, stack, periods);
            if (isAlive)
                continue;
            Remove(thread);
            thread.Ring.Free();
        }
    }

    private void Remove(SampledThread thread)
    {
        _threads.Remove(thread.Id);
        if (thread.Timer is { } timer)
            LibCProfiling.DeleteTimer(timer);
        // A thread may block all signals. Its time still belongs in the profile, though without a stack.
        long missedPeriods = thread.UsedPeriods - thread.CountedPeriods;
        if (missedPeriods > LatePeriodsMax)
            Count(thread, [], missedPeriods);
    }

    private void Count(SampledThread thread, ulong[] addresses, long periods)
    {
        var stack = new SampledStack(thread.Name ?? "short-lived", addresses);
        if (_periods.Count >= StacksMax && !_periods.ContainsKey(stack))
            stack = stack with { Addresses = [.. addresses.Take(1)] };
        _periods[stack] = _periods.GetValueOrDefault(stack) + periods;
        thread.CountedPeriods += periods;
    }

    private sealed class SampledThread(int id, long usedBeforeNanos)
    {
        public int Id => id;

        public SampleRing Ring { get; } = new();

        public nint? Timer { get; set; }

        public string? Name { get; private set; }

        public long UsedPeriods { get; private set; }

        public long CountedPeriods { get; set; }

        /// <summary>Reads its clock, and returns false if it has ended.</summary>
        public bool Update()
        {
            if (LibCProfiling.CpuNanosOf(id) is not { } usedNanos)
                return false;
            UsedPeriods = (usedNanos - usedBeforeNanos) / PeriodNanos;
            // When it was found, it may still have had the name of the thread that started it.
            Name ??= TryReadName();
            return true;
        }

        private string? TryReadName()
        {
            try
            {
                return File.ReadAllText($"{ThreadsFolder}/{id}/comm").TrimEnd();
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                return null;
            }
        }
    }
}

/// <summary>Where CPU time was spent.</summary>
/// <param name="Thread">The name of the thread.</param>
/// <param name="Addresses">The instruction, and then its callers; empty for time that has no sample.</param>
internal readonly record struct SampledStack(string Thread, ulong[] Addresses)
{
    public bool Equals(SampledStack other) => Thread == other.Thread && Addresses.SequenceEqual(other.Addresses);

    public override int GetHashCode()
    {
        var hash = new HashCode();
        hash.Add(Thread);
        hash.AddBytes(MemoryMarshal.AsBytes(Addresses.AsSpan()));
        return hash.ToHashCode();
    }
}
