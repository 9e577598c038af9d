using System.Text;
using System.Text.Unicode;
using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>
/// The limits on the errors that failed jobs keep. An error is shortened and never refused, because its job must be
/// released in any case. Those that <c>Apply</c> uses cannot change without a command version.
/// </summary>
internal static class JobErrors
{
    /// <summary>The most that a job keeps.</summary>
    public static int BytesMax => ScaledLimits.Current.JobErrorBytesMax;

    /// <summary>While all errors together have this size, new ones are cut to <see cref="ShortBytesMax"/>.</summary>
    public static int AllBytesMax => ScaledLimits.Current.AllJobErrorsBytesMax;

    /// <summary>So an outage that fails all queues cannot take the memory that keys need.</summary>
    public static int ShortBytesMax => ScaledLimits.Current.ShortJobErrorBytesMax;

    /// <summary>Most jobs whose errors one query returns.</summary>
    public const int QueriedMax = 256;

    private const int CommandBytesMax = 256 << 10;
    private const string DownloadFailure = "its download has failed: ";

    private static readonly byte[] DownloadFailureBytes = Encoding.UTF8.GetBytes(DownloadFailure);

    /// <summary>The error of a job whose lease has run out.</summary>
    public static ByteString Lapsed { get; } =
        ByteString.CopyFromUtf8("its worker has crashed, hung or lost its lease");

    /// <summary>The error of a job whose message has not reached its worker.</summary>
    public static string OfDownload(string cause) => DownloadFailure + cause;

    /// <summary>Whether an error is from <see cref="OfDownload"/>.</summary>
    public static bool IsOfDownload(ByteString error) => error.Span.StartsWith(DownloadFailureBytes);

    /// <summary>The form in which a worker sends an error.</summary>
    public static ByteString Encode(string error) =>
        Cut(ByteString.CopyFromUtf8(error[..Math.Min(error.Length, BytesMax)]), BytesMax);

    /// <summary>The text of an error, without a last character that was cut in two.</summary>
    public static string Decode(ByteString error)
    {
        var text = new char[error.Length];
        Utf8.ToUtf16(error.Span, text, out _, out int length, isFinalBlock: false);
        return new string(text, 0, length);
    }

    /// <summary>The beginning of an error.</summary>
    public static ByteString Cut(ByteString error, int bytesMax) =>
        error.Length <= bytesMax ? error : ByteString.CopyFrom(error.Span[..bytesMax]);

    /// <summary>Shortens the errors of many receipts, so that they fit into one command.</summary>
    public static void Fit(IReadOnlyCollection<JobReceipt> receipts)
    {
        if (receipts.Sum(receipt => (long)receipt.Error.Length) <= CommandBytesMax)
            return;
        int shareBytes = CommandBytesMax / receipts.Count(receipt => !receipt.Error.IsEmpty);
        foreach (JobReceipt receipt in receipts)
            receipt.Error = Cut(receipt.Error, shareBytes);
    }

    /// <summary>The end of a text, in whole characters.</summary>
    public static string EndOf(string text, int bytesMax)
    {
        ReadOnlySpan<byte> bytes = Encoding.UTF8.GetBytes(text);
        bytes = bytes[Math.Max(0, bytes.Length - bytesMax)..];
        while (bytes is [>= 0x80 and < 0xc0, ..])
            bytes = bytes[1..];
        return Encoding.UTF8.GetString(bytes);
    }
}
