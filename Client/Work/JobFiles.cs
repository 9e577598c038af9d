using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Client.Work;

/// <summary>The files of a running job. Each job has a private folder, because cleaners remove idle ones.</summary>
internal sealed class JobFiles : IDisposable
{
    private const int ReadOnlyCloseOnExec = 0x80000;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("chorus-work-");
    private SafeFileHandle? _effects;

    public string Input => Path.Combine(_folder.FullName, "value");

    /// <summary>A JSON object of strings. Of several headers with one name it has the last.</summary>
    public string Headers => Path.Combine(_folder.FullName, "headers");

    public string Effects => Path.Combine(_folder.FullName, "effects");

    public static JobFiles Write(StoredMessage stored)
    {
        TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        var headers = new JsonObject();
        foreach (TopicHeader header in message.Headers)
            headers[header.Name.ToStringUtf8()] = header.Value.ToStringUtf8();
        var files = new JobFiles();
        try
        {
            File.WriteAllBytes(files.Input, message.Value.Span);
            File.WriteAllText(files.Headers, Answer.Line(headers) + "\n");
            File.WriteAllBytes(files.Effects, []);
            // .NET's own open takes a lock, for which a command that locks the file would wait.
            if (OperatingSystem.IsLinux())
                files._effects = new(Open(Encoding.UTF8.GetBytes(files.Effects + '\0'), ReadOnlyCloseOnExec), true);
            return files;
        }
        catch
        {
            files.Dispose();
            throw;
        }
    }

    /// <summary>What the command has written, also if a cleaner has removed the folder since.</summary>
    public Stream OpenEffects()
    {
        if (File.Exists(Effects))
            return File.OpenRead(Effects);
        // A command that removes only this file withdraws its effects.
        return _effects is { IsInvalid: false } && !File.Exists(Input)
            ? new FileStream(_effects, FileAccess.Read)
            : Stream.Null;
    }

    public void Dispose()
    {
        _effects?.Dispose();
        try
        {
            _folder.Delete(recursive: true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The command or a cleaner has removed it. That does not change the outcome of the job.
        }
    }

    [DllImport("libc", EntryPoint = "open")]
    private static extern int Open(byte[] path, int flags);
}
