using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Amazon.Runtime;

namespace Chorus.Bucket;

/// <summary>
/// The <c>credential_process</c> of a profile. The library's own runner cannot end a program that hangs. No error
/// quotes what the program has printed, since that may be a secret.
/// </summary>
/// <param name="Command">A line for the shell.</param>
internal sealed record KeyProgram(string Command) : KeySource
{
    // A program that prints more has failed.
    private const int OutputBytesMax = 256 << 10;

    public override async Task<FetchedKey> FetchAsync(CancellationToken cancellation)
    {
        ProcessStartInfo start = OperatingSystem.IsWindows()
            ? new("cmd.exe", $"/c {Command}")
            : new("/bin/sh", ["-c", Command]);
        start.RedirectStandardOutput = true;
        start.RedirectStandardError = true;
        using Process process = Process.Start(start)!;
        using Stream output = process.StandardOutput.BaseStream;
        using Stream errors = process.StandardError.BaseStream;
        try
        {
            // A full pipe would stop the program.
            _ = errors.CopyToAsync(Stream.Null, cancellation);
            byte[] printed = new byte[OutputBytesMax];
            int length = await output.ReadAtLeastAsync(printed, printed.Length, throwOnEndOfStream: false, cancellation)
                .ConfigureAwait(false);
            if (length == printed.Length)
                throw new IOException($"its program has printed more than {OutputBytesMax >> 10} KiB");
            await process.WaitForExitAsync(cancellation).ConfigureAwait(false);
            if (process.ExitCode != 0)
                throw new IOException($"its program failed with exit code {process.ExitCode}");
            return Parse(printed.AsMemory(0, length)) ?? throw new IOException(
                "its program has not printed a JSON object with Version 1, AccessKeyId and SecretAccessKey");
        }
        finally
        {
            if (!process.HasExited)
                process.Kill(entireProcessTree: true);
        }
    }

    private static FetchedKey? Parse(ReadOnlyMemory<byte> printed)
    {
        try
        {
            using var document = JsonDocument.Parse(printed);
            JsonElement root = document.RootElement;
            string? Text(string name) => root.TryGetProperty(name, out JsonElement value) ? value.GetString() : null;

            if (!root.TryGetProperty("Version", out JsonElement version) || version.ToString() != "1")
                return null;
            if (Text("AccessKeyId") is not { Length: > 0 } id || Text("SecretAccessKey") is not { Length: > 0 } secret)
                return null;
            string? token = Text("SessionToken");
            RequirePrintable(id, token);
            DateTime? expiresUtc = Text("Expiration") is { Length: > 0 } time
                ? DateTimeOffset.Parse(time, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal).UtcDateTime
                : null;
            return new FetchedKey(new ImmutableCredentials(id, secret, token), expiresUtc);
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException or FormatException)
        {
            return null;
        }
    }
}
