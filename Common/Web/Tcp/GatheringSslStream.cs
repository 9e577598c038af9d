using System.Buffers;
using System.Net.Security;
using System.Net.Sockets;

namespace Chorus.Web;

/// <summary>
/// TLS that sends a large write in few system calls. <see cref="SslStream"/> alone sends every 32 KiB separately, which
/// costs the kernel more than their encryption costs OpenSSL. Nothing stays buffered after a write.
/// </summary>
/// <param name="socket">The connection, which the caller closes.</param>
internal sealed class GatheringSslStream(Socket socket) : SslStream(new Transport(socket))
{
    private const int UngatheredBytesMax = 32 << 10;

    // What a client that has stopped reading holds beside its response.
    private const int BufferBytes = 256 << 10;

    // A client may ask for records of only 512 bytes, to each of which TLS adds less than a quarter.
    private const int PartBytes = BufferBytes / 4 * 3;

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        buffer.Length <= UngatheredBytesMax
            ? base.WriteAsync(buffer, cancellationToken)
            : WriteInPartsAsync(buffer, cancellationToken);

    private async ValueTask WriteInPartsAsync(ReadOnlyMemory<byte> plain, CancellationToken cancellation)
    {
        var transport = (Transport)InnerStream;
        byte[] buffer = ArrayPool<byte>.Shared.Rent(Math.Min(plain.Length, PartBytes) / 3 * 4);
        try
        {
            using var records = new MemoryStream(buffer);
            while (!plain.IsEmpty)
            {
                ReadOnlyMemory<byte> part = plain[..Math.Min(plain.Length, PartBytes)];
                plain = plain[part.Length..];
                records.Position = 0;
                transport.Diversion = records;
                await base.WriteAsync(part, cancellation).ConfigureAwait(false);
                transport.Diversion = null;
                ReadOnlyMemory<byte> encrypted = buffer.AsMemory(0, (int)records.Position);
                await transport.WriteAsync(encrypted, cancellation).ConfigureAwait(false);
            }
        }
        finally
        {
            transport.Diversion = null;
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }

    private sealed class Transport(Socket socket) : NetworkStream(socket)
    {
        /// <summary>While set, it takes the writes in place of the socket.</summary>
        public MemoryStream? Diversion { get; set; }

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken) =>
            Diversion?.WriteAsync(buffer, cancellationToken) ?? base.WriteAsync(buffer, cancellationToken);
    }
}
