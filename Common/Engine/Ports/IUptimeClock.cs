namespace Chorus.Common.Replica;

/// <summary>A clock whose monotonic time is the machine's uptime, so that successive processes share it.</summary>
internal interface IUptimeClock : IClock
{
    /// <summary>Identifies the present boot; null if the system does not tell.</summary>
    Guid? BootId { get; }
}
