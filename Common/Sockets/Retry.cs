using Microsoft.Extensions.Logging;

namespace Chorus.Common.Messaging;

/// <summary>
/// When a socket that could not be made is tried again. The process may be out of file descriptors for a while; that
/// costs a connection, and neither the process nor that connection for good.
/// </summary>
internal sealed class Retry
{
    private const int PauseMs = 1_000;

    private long _dueMs;
    private string _told = "";

    /// <summary>Whether it is time.</summary>
    internal bool IsDue => Environment.TickCount64 >= _dueMs;

    /// <summary>It failed: says so, once for each cause.</summary>
    internal void Failed(ILogger logger, Endpoint endpoint, ZmqException error)
    {
        _dueMs = Environment.TickCount64 + PauseMs;
        if (_told != error.Message)
            MessagingLog.SocketFailed(logger, endpoint, _told = error.Message);
    }
}
