using Chorus.Common.Hosting;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Microsoft.Extensions.Logging;

namespace Chorus.Kafka.Hosts;

/// <summary>What a Logger serves to Kafka's clients: a port for each cluster, or one for a sharded store.</summary>
internal sealed class LoggerKafka : IDisposable
{
    private readonly List<IDisposable> _open = [];

    private LoggerKafka()
    {
    }

    /// <summary>Starts to listen. Each port has the certificate and the tokens of its recording.</summary>
    /// <exception cref="ChorusException">A port is in use, or a host is not one of this machine.</exception>
    public static LoggerKafka Start(
        IEnumerable<ArchivePort> ports, Func<string, ServerTls?>? tlsOf, Func<string, TrustedTokens?>? tokensOf,
        LoggerView view, ILoggerFactory loggers)
    {
        var kafka = new LoggerKafka();
        try
        {
            foreach (ArchivePort options in ports)
            {
                var pages = new ArchivePages(view, options.IsSharded ? null : options.Record);
                TrustedTokens? tokens = tokensOf?.Invoke(options.Record);
                var port = new KafkaPort(
                    new ArchiveBroker(view, options.Record, pages, new(options.Advertised)), tokens, loggers);
                kafka._open.Add(port);
                KafkaReads.AddTo(port, new KafkaTopics(port.Store));
                KafkaReadOnly.AddTo(port);
                ServerTls? tls = tlsOf?.Invoke(options.Record);
                tls?.CheckKafkaHost(options.Advertised.Host);
                port.Listen(options.Endpoint, tls);
            }
            return kafka;
        }
        catch
        {
            kafka.Dispose();
            throw;
        }
    }

    public void Dispose() => _open.ForEach(one => one.Dispose());
}

/// <summary>One Kafka port of a Logger.</summary>
/// <param name="Record">The Logger's name in the cluster that the port serves.</param>
/// <param name="IsSharded">Whether all other records belong to the same store.</param>
/// <param name="Endpoint">Where it listens.</param>
/// <param name="Advertised">Where clients are told to connect.</param>
internal sealed record ArchivePort(string Record, bool IsSharded, HostEndpoint Endpoint, HostEndpoint Advertised);
