// Some of these tests wait for other threads, so more of them run at once than two cores suggest.
[assembly: CollectionBehavior(MaxParallelThreads = 4)]

namespace Chorus.Tests;

/// <summary>xunit looks for the definition of a collection only in the assembly of its tests.</summary>
[CollectionDefinition(nameof(MeasuringAlone), DisableParallelization = true)]
public sealed class LibraryTestsMeasuringAlone;
