using System.Globalization;
using System.Text;

namespace Chorus.Client.Locks;

/// <summary>Finds a command's processes in /proc: descendants, and orphans by a mark in their environment.</summary>
internal sealed class CommandProcesses
{
    private const int StopRoundsMax = 8;

    private readonly byte[] _mark;
    private readonly long _since;

    // With their start times, because ids are reused.
    private HashSet<(int Id, long Started)> _known = [];

    public CommandProcesses(int root, string mark)
    {
        _mark = Encoding.ASCII.GetBytes(mark);
        if (Describe(root) is not { } status)
            return;
        _since = status.Started;
        _known.Add((root, status.Started));
    }

    /// <summary>Whether a process has left the group of this one, and so misses the signals for that.</summary>
    public static bool IsInOtherGroup(int id) =>
        Describe(id) is { } status && status.Group != Describe(Environment.ProcessId)?.Group;

    /// <summary>The children of this process that have ended, and wait to be reaped.</summary>
    public static int[] EndedChildren() =>
        [.. All().Where(one => one.HasEnded && one.Parent == Environment.ProcessId).Select(one => one.Id)];

    /// <summary>The ids of those that run now.</summary>
    public int[] Find()
    {
        Status[] candidates = [.. All().Where(one => one.Started >= _since && !one.HasEnded)];
        ILookup<int, Status> children = candidates.ToLookup(one => one.Parent);
        var open = new Queue<Status>(candidates.Where(one => _known.Contains((one.Id, one.Started)) || IsMarked(one)));
        _known = [];
        while (open.TryDequeue(out Status? next))
        {
            if (!_known.Add((next.Id, next.Started)))
                continue;
            foreach (Status child in children[next.Id])
                open.Enqueue(child);
        }
        return [.. _known.Select(one => one.Id)];
    }

    public void Send(int signal)
    {
        foreach (int id in Find())
            LinuxProcess.Send(id, signal);
    }

    /// <summary>Passes on a signal that went to this process group, to those that have missed it.</summary>
    public void SendToOtherGroups(int signal)
    {
        foreach (int id in Find().Where(IsInOtherGroup))
            LinuxProcess.Send(id, signal);
    }

    /// <summary>Stops them first, so that none starts another process unseen.</summary>
    public void Kill()
    {
        HashSet<int> stopped = [];
        for (int round = 0; round < StopRoundsMax; round++)
        {
            int[] running = [.. Find().Where(stopped.Add)];
            if (running.Length == 0)
                break;
            foreach (int id in running)
                LinuxProcess.Send(id, LinuxProcess.Stop);
        }
        Send(LinuxProcess.Kill);
    }

    private static IEnumerable<Status> All()
    {
        foreach (string folder in Directory.EnumerateDirectories("/proc"))
        {
            if (int.TryParse(Path.GetFileName(folder), out int id) && Describe(id) is { } status)
                yield return status;
        }
    }

    // See proc_pid_stat(5). The name, in parentheses, may contain anything.
    private static Status? Describe(int id)
    {
        string text = Encoding.Latin1.GetString(Read(id, "stat"));
        string[] fields = text[(text.LastIndexOf(')') + 1)..].Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (fields.Length < 20)
            return null;
        // A process whose first thread has ended looks like a zombie, but has more threads.
        bool hasEnded = fields[0] is "Z" or "X" && Number(17) <= 1;
        return new Status(id, Parent: (int)Number(1), Group: (int)Number(2), Started: Number(19), hasEnded);

        long Number(int field) => long.Parse(fields[field], CultureInfo.InvariantCulture);
    }

    private static byte[] Read(int id, string name)
    {
        try
        {
            return File.ReadAllBytes($"/proc/{id}/{name}");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // It has ended, or is another user's.
            return [];
        }
    }

    private bool IsMarked(Status process) => Read(process.Id, "environ").AsSpan().IndexOf(_mark) >= 0;

    private sealed record Status(int Id, int Parent, int Group, long Started, bool HasEnded);
}
