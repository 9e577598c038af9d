using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Collects lines of text or JSON as UTF-8, so that one write prints many.</summary>
#pragma warning disable CA1001 // the writer of JSON holds nothing but the buffer
internal sealed class LineBuffer : IBufferWriter<byte>
{
    private const int FullBytes = 64 << 10;

    private readonly ArrayBufferWriter<byte> _bytes = new();
    private Utf8JsonWriter? _json;

    public ReadOnlySpan<byte> Written => _bytes.WrittenSpan;

    /// <summary>Whether it holds enough for a write.</summary>
    public bool IsFull => _bytes.WrittenCount >= FullBytes;

    public void Add(ReadOnlySpan<byte> bytes) => _bytes.Write(bytes);

    /// <summary>Adds a <see cref="ByteText"/> as the bytes that it stands for.</summary>
    public void Add(string text)
    {
        if (ByteText.IsText(text) || !ByteText.TryEncode(text, out byte[]? bytes))
            Encoding.UTF8.GetBytes(text, _bytes);
        else
            Add(bytes);
    }

    public void EndLine() => Add("\n"u8);

    /// <summary>Begins a line that is a JSON object. Letters of every script are written as they are.</summary>
    public Utf8JsonWriter BeginObject()
    {
        _json ??= new Utf8JsonWriter(
            _bytes, new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true });
        _json.Reset();
        _json.WriteStartObject();
        return _json;
    }

    /// <summary>Ends that object and its line.</summary>
    public void EndObject()
    {
        _json!.WriteEndObject();
        _json.Flush();
        EndLine();
    }

    public void Clear() => _bytes.ResetWrittenCount();

    /// <summary>Prints the lines and forgets them. If that fails, they are not printed again.</summary>
    public void MoveTo(Stream output)
    {
        if (Written.IsEmpty)
            return;
        try
        {
            output.Write(Written);
            output.Flush();
        }
        finally
        {
            Clear();
        }
    }

    /// <inheritdoc/>
    public void Advance(int count) => _bytes.Advance(count);

    /// <inheritdoc/>
    public Memory<byte> GetMemory(int sizeHint = 0) => _bytes.GetMemory(sizeHint);

    /// <inheritdoc/>
    public Span<byte> GetSpan(int sizeHint = 0) => _bytes.GetSpan(sizeHint);
}
