// Most of the time of these tests is spent waiting for servers, so more of them run at once than two cores suggest.
[assembly: CollectionBehavior(MaxParallelThreads = 6)]

namespace Chorus.Tests;

/// <summary>Tests that measure this process: nothing else runs beside them.</summary>
[CollectionDefinition(nameof(MeasuringAlone), DisableParallelization = true)]
public sealed class MeasuringAlone;
