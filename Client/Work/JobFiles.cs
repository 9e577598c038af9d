using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Work;

/// <summary>The files of a running job. Each job has a private folder, because cleaners remove idle ones.</summary>
internal sealed class JobFiles : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("chorus-work-");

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
            return files;
        }
        catch
        {
            files.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        try
        {
            _folder.Delete(recursive: true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The command or a cleaner has removed it. That does not change the outcome of the job.
        }
    }
}
